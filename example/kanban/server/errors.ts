import createError from '@fastify/error'

// An error with a 4xx status reaches the client with its code and message, over a socket and over
// HTTP. Errors that also carry data are declared by their procedures.

export const Unauthorized = createError('UNAUTHORIZED', 'Log in, and send a valid token', 401)
export const NoAccess = createError('NO_ACCESS', 'You are not a member of this board', 403)
export const RoleTooLow = createError('ROLE_TOO_LOW', 'Ask an admin for the %s role', 403)
export const CardNotFound = createError('CARD_NOT_FOUND', 'This card does not exist', 404)
export const CardLocked = createError('CARD_LOCKED', '%s is editing this card', 409)
export const LastAdmin = createError('LAST_ADMIN', 'Make somebody else an admin first', 409)
export const BoardFull = createError('BOARD_FULL', 'A board holds %d cards. Delete one first', 409)
export const ThreadFull = createError('THREAD_FULL', 'A card holds at most %d comments', 409)

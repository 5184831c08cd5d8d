/** The lengths of texts, in characters. */
export const MAX_TITLE_LENGTH = 100
export const MAX_DESCRIPTION_LENGTH = 1000
export const MAX_COMMENT_LENGTH = 500
export const MAX_SEARCH_LENGTH = 100

/**
 * A message above this size closes the connection, so the page's fields accept only texts that fit
 * into one. That is more than the limits above, which the server explains beside the field.
 */
export const MAX_MESSAGE_BYTES = 32_768
export const MAX_INPUT_LENGTH = 2000

/** The capacity of the store. Boards and users are fixed, so these limit its memory. */
export const MAX_CARDS_PER_BOARD = 100
export const MAX_COMMENTS_PER_CARD = 50

export const MAX_SEARCH_RESULTS = 8

// The login of `ws.authenticate`. The page is served as it is, so it cannot import `wire/auth.ts`.

export const USER_PROTOCOL = 'websock-user.'

export const isLoginScheme = ({ key }) => key === 'websockAuth'

/** Returns the subprotocols of a login, or none if both fields are empty. */
export function loginProtocols (user = '', token = '') {
  if (user === '' && token === '') return []
  return [USER_PROTOCOL + user, ...token === '' ? [] : [`websock-token.${token.trim()}`]]
    .map((text) => encodeURIComponent(text).replaceAll('(', '%28').replaceAll(')', '%29'))
}

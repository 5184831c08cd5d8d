// The defaults of the options that the public types document.

export const DEFAULT_CONNECT_TIMEOUT_MS = 10_000
export const DEFAULT_FIRST_WAIT_MS = 500
export const DEFAULT_MAX_WAIT_MS = 10_000
/** `giveUp` for a client that has never connected, and for one that has. */
export const DEFAULT_GIVE_UP_ATTEMPTS = 20
export const DEFAULT_GIVE_UP_AFTER_MS = 3_600_000

export const DEFAULT_MAX_BUFFERED_BYTES = 16_000_000
/** The limits of `queue` and of `iteration`. */
export const DEFAULT_MAX_MESSAGES = 1024
export const DEFAULT_MAX_BYTES = 1_000_000
/** Below the `rateLimit` that the docs recommend for servers. */
export const DEFAULT_MESSAGES_PER_SECOND = 50

/** `timeoutMs` of a request without and with `retry`. */
export const DEFAULT_TIMEOUT_MS = 10_000
export const DEFAULT_RETRY_TIMEOUT_MS = 60_000

/** `window` of `readStream`. */
export const DEFAULT_WINDOW = 128
/** `throttleMs` of `refetchOn`. */
export const DEFAULT_THROTTLE_MS = 200

/*
 * How long the built-in logs remember marks (the hashed `id` of a broadcast). A mark is remembered
 * while either rule applies:
 *
 * - it is younger than MIN_DEDUP_MS, and among the topic's newest MAX_MARKS;
 * - it is younger than `keep.ms`, and among the topic's newest `keep.messages`, at least MIN_MARKS.
 */

/** Twice the time for which the client retries a request by default. */
export const MIN_DEDUP_MS = 120_000
export const MIN_MARKS = 1_000
/** Covers MIN_DEDUP_MS at up to 8,300 messages per second on one topic. */
export const MAX_MARKS = 1_000_000

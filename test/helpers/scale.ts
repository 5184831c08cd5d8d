// `scripts/test-slow.js` finds the files that import one of these, and runs them a second time.

/** True in `npm run test:long`, for the slow cases of a file that is otherwise fast. */
export const LONG = process.env.TEST_SCALE === 'long'

/**
 * True in `npm run test:campaigns`. Tests then try more inputs or combinations, and those that
 * install packages take the newest versions.
 */
export const CAMPAIGN = process.env.TEST_SCALE === 'campaigns'

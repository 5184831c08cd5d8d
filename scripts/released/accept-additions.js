'use strict'

// Loaded into each process of a released test, so that it ignores what later versions may add.
const Module = require('node:module')
const { GROWING_TYPES, NEW_LOG_MESSAGES } = require('../../test/released/additions.js')
const releases = require('../../test/released/releases.json')

/** Makes the tests of `version` ignore the members and log entries that it did not have. */
function acceptAdditions (version) {
  // tap calls these for `t.same` and `t.strictSame`.
  const tcompare = require('tcompare')
  for (const name of ['same', 'strict']) {
    const compare = tcompare[name]
    tcompare[name] = (found, wanted, options) => {
      const result = compare(found, wanted, options)
      return result.match ? result : compare(withoutAddedMembers(found, wanted), wanted, options)
    }
  }
  hideLogEntries(findMessagesAfter(version))
}

/** Copies `found` without the members that an object of a growing type has beyond `wanted`. */
function withoutAddedMembers (found, wanted) {
  if (Array.isArray(found) && Array.isArray(wanted)) {
    return found.map((item, index) => withoutAddedMembers(item, wanted[index]))
  }
  if (!isPlainObject(found) || !isPlainObject(wanted)) return found
  const mayGain = (name) => Object.values(GROWING_TYPES).some((allows) => allows(wanted, name))
  return Object.fromEntries(Object.entries(found)
    .filter(([name]) => Object.hasOwn(wanted, name) || !mayGain(name))
    .map(([name, value]) => [name, withoutAddedMembers(value, wanted[name])]))
}

function isPlainObject (value) {
  return typeof value === 'object' && value !== null &&
    Object.getPrototypeOf(value) === Object.prototype
}

function findMessagesAfter (version) {
  const versions = releases.map((release) => release.version)
  const upToVersion = versions.slice(versions.indexOf(version))
  return Object.entries(NEW_LOG_MESSAGES)
    .flatMap(([addedIn, patterns]) => upToVersion.includes(addedIn) ? [] : patterns)
}

/** Makes each logger that Fastify creates drop the entries whose message matches a pattern. */
function hideLogEntries (patterns) {
  // The hook shows in stack traces, which a released test may inspect.
  if (patterns.length === 0) return
  const isHidden = (text) => patterns.some((pattern) => pattern.test(text))
  function logMethod (args, write) {
    if (!args.some((arg) => typeof arg === 'string' && isHidden(arg))) write.apply(this, args)
  }
  const load = Module._load
  Module._load = (request, parent, ...rest) => {
    const loaded = load(request, parent, ...rest)
    if (request !== 'pino' || !parent.filename.includes('/node_modules/fastify/')) return loaded
    const createLogger = (options, stream) =>
      loaded({ ...options, hooks: { logMethod, ...options.hooks } }, stream)
    return Object.assign(createLogger, loaded)
  }
}

module.exports = { acceptAdditions }

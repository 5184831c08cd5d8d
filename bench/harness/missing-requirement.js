'use strict'

/** This machine lacks what a row or a workload needs. Any other error is a broken benchmark. */
class MissingRequirement extends Error {}

/** Returns why the row or workload with this name has no result. */
function describeFailure (name, error) {
  return { name, reason: error.message, isSkipped: isSkippable(error) }
}

/** CI installs every requirement, so there a missing one fails the run, as it does in the tests. */
function isSkippable (error) {
  return error instanceof MissingRequirement && process.env.CI !== 'true'
}

module.exports = { describeFailure, MissingRequirement }

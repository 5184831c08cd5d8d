'use strict'

/*
 * Released tests that a later release broke before the rule for corrections existed. They show no
 * crash, loss or contradiction of their manual. Changing the behaviour back would break programs
 * again, so they are skipped like those of `corrected.js`. Never add to this list.
 */
module.exports = {
  'test/connection/task-order.test.ts': {
    'a broadcast from the callback does not overtake its task': {
      releases: ['0.5.0'],
      reason: "the task's messages overtook the result, which broke programs for 0.4.0"
    }
  },
  'test/connection/tasks.test.ts': {
    'what a task sends at once follows the result of its callback': {
      releases: ['0.4.0'],
      reason: 'a `ws.send` of the callback overtook the earlier calls of its task'
    }
  }
}

'use strict'

/*
 * Released tests that depend on something other than the library's promises, by file and top-level
 * title. Their expected results were not wrong, and the current tests check the same behaviour.
 * Each is skipped in the `releases` that it names, with `fromNode` only on that Node or later.
 */
const CONSOLE_LABELS = { releases: ['0.2.0'], reason: 'it finds controls by their labels' }

module.exports = {
  'test/asyncapi/page-browser.test.ts': {
    'a whole chat works in the console': CONSOLE_LABELS,
    'a Gossip login works in the console': CONSOLE_LABELS,
    'the page can be searched and used by keyboard, and fits a phone': CONSOLE_LABELS
  },
  'test/connection/heartbeat.test.ts': {
    'an open connection has no timer': {
      releases: ['0.2.0', '0.3.0'],
      reason: 'it finds timers of the server by the folders of the source'
    }
  },
  'test/plugin/registration.test.ts': {
    'routes work beside a second copy of the library in the process': {
      releases: ['0.2.0', '0.3.0'],
      reason: 'it finds the copy by the path of a source file'
    }
  },
  'test/polling/relay.test.ts': {
    'a held poll ends when the owner shuts down': {
      releases: ['0.6.0'],
      reason: 'its poll has to arrive within the 50 ms that it gives the drain'
    }
  },
  'test/pubsub/kept-outages.test.ts': {
    'flushes many topics in linear time after the broker has flapped': {
      releases: ['0.5.0'],
      reason: 'its way of counting made the count depend on the speed of the machine'
    }
  },
  'test/upgrade/hardening.test.ts': {
    'a request with more headers than Node reads gets 431': {
      releases: ['0.2.0', '0.3.0'],
      fromNode: 24,
      reason: 'Node rejects the request itself, with another body, before the plugin sees it'
    }
  }
}

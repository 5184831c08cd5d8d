'use strict'

/*
 * Released tests that depend on something other than the library's promises, by file and top-level
 * title. Their expected results were not wrong, and the current tests check the same behaviour.
 * Each is skipped in the `releases` that it names, with `fromNode` only on that Node or later.
 */
const CONSOLE_LABELS = { releases: ['0.2.0'], reason: 'it finds controls by their labels' }
const SLOW_KEPT_TOPICS = { releases: ['0.7.0'], reason: '250 delayed writes race a limit of 5 s' }
const FALLBACK = { releases: ['0.7.0'], reason: 'it races a connect timeout of 500 ms' }
const UP_TO_1_0_0 = ['0.5.0', '0.6.0', '0.7.0', '1.0.0']
const REPLACE = { releases: UP_TO_1_0_0, reason: 'its response races a limit of 4 s' }
const LOOP = { releases: ['1.0.5'], reason: '10,000 failed calls race a limit of 5 s' }
const WORKER = {
  releases: [...UP_TO_1_0_0, '1.0.1'],
  reason: 'flushing 3,000 publications races a limit of 5 s'
}

module.exports = {
  'test/asyncapi/page-browser.test.ts': {
    'a whole chat works in the console': CONSOLE_LABELS,
    'a Gossip login works in the console': CONSOLE_LABELS,
    'the page can be searched and used by keyboard, and fits a phone': CONSOLE_LABELS
  },
  'test/connection/ask.test.ts': {
    'app.close() waits one second for responses, including for ref.ask': {
      releases: ['0.7.0'],
      reason: 'its response races that second'
    },
    'the timeout error says when a full mailbox blocked the response': {
      releases: ['0.7.0'],
      reason: 'its messages race a timeout of 100 ms'
    },
    'the idle timeout does not run while a request is pending': {
      releases: ['0.7.0'],
      reason: 'it races an idle timeout of 50 ms'
    }
  },
  'test/connection/ending.test.ts': {
    'initTimeoutMs closes with 1011, unless it is already closing': {
      releases: ['0.7.0'],
      reason: 'its disconnect races a timeout of 50 ms'
    }
  },
  'test/connection/heartbeat.test.ts': {
    'an open connection has no timer': {
      releases: ['0.2.0', '0.3.0'],
      reason: 'it finds timers of the server by the folders of the source'
    }
  },
  'test/connection/loops.test.ts': {
    'a loop over ws.ask yields while closing, and afterwards': LOOP,
    'a loop over the ref of a connection that is gone yields': LOOP
  },
  'test/connection/replace.test.ts': {
    'replace closes a connection on an older node and resolves with false': REPLACE,
    'replace resolves with false for a node that no longer exists': REPLACE
  },
  'test/connection/timers-and-refs.test.ts': {
    'an invalid delay is refused, and the error names it': {
      releases: ['0.2.0', '0.3.0'],
      reason: "it compares an error's whole message, which the manual allows to be reworded"
    }
  },
  'test/engines/local-read-only.test.ts': {
    'sockets of dead peers on a read-only disk are logged once, and deleted later': {
      releases: ['1.0.2', '1.0.3', '1.0.4'],
      reason: 'its count of log entries races a retry after 1 s'
    }
  },
  'test/engines/redis-ids.test.ts': {
    'an id is remembered for two minutes, however many follow it': {
      releases: ['1.0.2', '1.0.3', '1.0.4'],
      reason: '5,900 appends race the 30 s that are left of those two minutes'
    }
  },
  'test/example/demos.test.ts': {
    'two processes form one chat': {
      releases: ['0.2.0'],
      reason: 'the order of its messages depends on how soon the nodes connect to Redis'
    }
  },
  'test/plugin/registration.test.ts': {
    'routes work beside a second copy of the library in the process': {
      releases: ['0.2.0', '0.3.0'],
      reason: 'it finds the copy by the path of a source file'
    }
  },
  'test/polling/fallback.test.ts': {
    'falls back behind a proxy whose policy is: reject': FALLBACK,
    'falls back behind a proxy whose policy is: cut after the 101': FALLBACK,
    'falls back behind a proxy whose policy is: never answer': FALLBACK
  },
  'test/polling/relay.test.ts': {
    'a held poll ends when the owner shuts down': {
      releases: ['0.6.0'],
      reason: 'its poll has to arrive within the 50 ms that it gives the drain'
    }
  },
  'test/pubsub/cluster.test.ts': {
    'two nodes over the memory engine': {
      releases: UP_TO_1_0_0,
      reason: 'its shutdown races a limit of 2.5 s'
    }
  },
  'test/pubsub/endings.test.ts': {
    'an engine with a log with appendOnce, whose kept topics are slow': SLOW_KEPT_TOPICS,
    'an engine with a log without appendOnce, whose kept topics are slow': SLOW_KEPT_TOPICS,
    'an engine with no log, whose kept topics are slow': SLOW_KEPT_TOPICS
  },
  'test/pubsub/kept-abandoned.test.ts': {
    'an append that was retried on another node is stored once': {
      releases: ['0.7.0'],
      reason: '2,000 appends race a limit of 8 s'
    }
  },
  'test/pubsub/kept-log.test.ts': {
    'followers of an unresponsive broker time out together, not in turn': {
      releases: UP_TO_1_0_0,
      reason: 'its close frames race a limit of 3 s'
    }
  },
  'test/pubsub/kept-outages.test.ts': {
    'flushes many topics in linear time after the broker has flapped': {
      releases: ['0.5.0'],
      reason: 'its way of counting made the count depend on the speed of the machine'
    }
  },
  'test/pubsub/kept-worker.test.ts': {
    "redis: a worker's messages arrive": WORKER,
    "local: a worker's messages arrive": WORKER,
    "a log without appendOnce: a worker's messages arrive": WORKER
  },
  'test/telemetry/stats.test.ts': {
    'counts timeouts by kind, and dropped infos': {
      releases: ['0.2.0', '0.3.0'],
      reason: 'its close frame races a timeout of 20 ms'
    },
    'counts timeouts by kind': {
      releases: ['0.7.0'],
      reason: 'its close frame races a timeout of 500 ms'
    }
  },
  'test/testing/connect.test.ts': {
    'a wait that times out rejects with the transcript and the stack': {
      releases: ['0.7.0'],
      reason: 'its upgrade races a timeout of 500 ms'
    }
  },
  'test/testing/procedures.test.ts': {
    'a stream that does not end in time fails the test, and is cancelled': {
      releases: ['0.7.0'],
      reason: 'its teardown races a timeout of 1 s'
    }
  },
  'test/upgrade/admission.test.ts': {
    'a rejected upgrade triggers a ping that evicts dead connections': {
      releases: ['0.7.0'],
      reason: 'its pong races a timeout of 100 ms'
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

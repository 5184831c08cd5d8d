'use strict'

/*
 * Released tests whose expected result was wrong, by file and top-level title, with the reason.
 * `npm run test:released` skips each in the `releases` that it names, and runs it in all others.
 * Correcting one assertion skips the whole test, so the current version of that test must keep the
 * others. CONTRIBUTING.md defines a correction, and nothing else belongs here.
 */
module.exports = {
  'test/asyncapi/schemas.test.ts': {
    'zod: received messages have the input type, sent ones the output': {
      releases: ['0.4.0'],
      reason:
        'with the `codec` option, a zod codec ran in the wrong direction, and was described so'
    },
    'zod: received messages have the input type, sent ones the type that is serialized': {
      releases: ['0.2.0', '0.3.0'],
      reason: 'the same test under its title in 0.3.0'
    }
  },
  'test/client/messages.test.ts': {
    'a message that cannot be encoded throws, and is not sent': {
      releases: ['0.4.0'],
      reason: 'sending a Buffer threw, which crashed programs for 0.3.0'
    }
  },
  'test/client/pacing.test.ts': {
    'lets one queued message leave for each new one, in order': {
      releases: ['0.5.0', '0.6.0', '0.7.0', '1.0.0'],
      reason: 'a client that kept sending stayed behind by its backlog for good, or lost messages'
    }
  },
  'test/connection/aborted-callbacks.test.ts': {
    'an abort of guard is not reported': {
      releases: ['1.0.5'],
      reason: 'the message that the guard was checking was lost silently'
    },
    'an abort of guard drops a queued message, and is then reported': {
      releases: ['1.0.5'],
      reason: 'two messages were lost, and only one was counted'
    }
  },
  'test/engines/local.test.ts': {
    'a folder that is open to others is refused until it is closed to them': {
      releases: ['0.3.0'],
      reason: 'the engine stayed down on ordinary volumes; it now uses a private subfolder there'
    }
  },
  'test/engines/redis-clients.test.ts': {
    'an invalid client or option is refused by name': {
      releases: ['0.2.0'],
      reason:
        'the message of 0.2.0 listed sentinels of `redis` 5 as supported, which 0.3.0 corrected'
    }
  },
  'test/host/patched-objects.test.ts': {
    'warns if Mercurius has a `verifyClient`, which it would ignore': {
      releases: ['1.0.3'],
      reason: 'the check was skipped, so any client could subscribe; it now runs, without a warning'
    }
  },
  'test/messages/unions.test.ts': {
    'a message nested 100,000 levels deep ends only its own connection': {
      releases: ['0.2.0', '0.3.0', '0.4.0'],
      reason: 'such a message was accepted, and closed every connection to which it was relayed'
    }
  },
  'test/messages/validation.test.ts': {
    "a send schema strips; what it cannot serialize is the handler's error": {
      releases: ['0.4.0'],
      reason: 'sending a Buffer closed the connections of programs for 0.3.0 with 1011'
    }
  },
  'test/procedures/failing-closed.test.ts': {
    'invalid input gets 400 with its issues, and a throwing validator 500': {
      releases: ['0.6.0'],
      reason: 'an async refinement failed every valid call, and its rejection ended the process'
    }
  },
  'test/pubsub/cluster.test.ts': {
    'presence while a node is cut off, and after its return': {
      releases: ['0.2.0', '0.3.0'],
      reason: 'the node that is cut off reports that all others have left, who are still there'
    }
  },
  'test/pubsub/cluster-outages.test.ts': {
    'a gap is reported when all earlier topics are subscribed again': {
      releases: ['0.2.0'],
      reason: '`ready()` is true before the node can know who is there'
    }
  },
  'test/pubsub/kept-topics.test.ts': {
    'a message with the id of an earlier one is not added again': {
      releases: ['0.4.0'],
      reason:
        'a number or null as an id threw, which closed the connection of a client that sent one'
    }
  },
  'test/pubsub/kept-topics-limits.test.ts': {
    'what a kept topic cannot do is a coded error': {
      releases: ['0.3.0', '0.4.0'],
      reason: 'a second `keep` for one topic threw, which closed its connections until a restart'
    }
  },
  'test/requests/validation.test.ts': {
    'any other ref makes an ordinary invalid message': {
      releases: ['0.5.0'],
      reason: 'a string ref that was too long closed the connection, and ended the client for good'
    }
  },
  'test/testing/connect.test.ts': {
    'raw frames, pings both ways, long and fragmented messages': {
      releases: ['0.2.0'],
      reason: 'a route without a `send` schema may send a text that is no JSON; it was refused'
    },
    'await using closes the connection, also of a client that does not read': {
      releases: ['0.2.0', '0.3.0'],
      reason: '`timeoutMs` did not bound the upgrade, which may take longer than 20 ms'
    }
  },
  'test/testing/drive.test.ts': {
    'mistakes in a test are errors': {
      releases: ['0.2.0'],
      reason: 'a route without a `send` schema may send a text that is no JSON; it was refused'
    }
  },
  'test/upgrade/handshake.test.ts': {
    'an invalid upgrade is answered, and its socket is closed': {
      releases: ['0.2.0'],
      reason:
        'empty elements in a list of subprotocols are ignored (RFC 9110 §5.6.1.2), not refused'
    }
  }
}

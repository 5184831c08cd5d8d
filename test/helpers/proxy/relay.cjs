'use strict'

// The worker thread of remote.ts. It starts the proxy process, and passes messages both ways.
const { fork } = require('node:child_process')
const { join } = require('node:path')
const { workerData: { channel, isAnswered } } = require('node:worker_threads')

const child = fork(join(__dirname, 'main.ts'), {
  execArgv: [],
  stdio: ['ignore', 'ignore', 'inherit', 'ipc']
})
child.on('message', answer)
child.on('error', ({ message }) => answer({ error: `the proxy process has failed: ${message}` }))
child.on('exit', (code) => answer({ error: `the proxy process has exited with ${code}` }))
channel.on('message', (command) => child.send(command))

function answer (message) {
  channel.postMessage(message)
  Atomics.store(isAnswered, 0, 1)
  Atomics.notify(isAnswered, 0)
}

'use strict'

const { execFile, spawn } = require('node:child_process')
const { promisify } = require('node:util')
const { commandExists } = require('./command-exists')

const READY_TIMEOUT_MS = 120_000
const ANSWER_TIMEOUT_MS = 300_000
const PIN_ATTEMPTS = 5
const THROTTLE_PERIOD_MS = 100

const running = new Set()

/** A child process that executes commands sent over IPC. */
class Child {
  #process
  #stderr = ''
  #pending = new Map()
  #nextId = 1
  #ended
  #throttleTimer

  constructor (command, parameters) {
    this.#process = spawn(command, parameters, {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      cwd: __dirname
    })
    this.#process.stderr.setEncoding('utf8').on('data', (text) => {
      this.#stderr = (this.#stderr + text).slice(-2000)
    })
    this.#process.on('message', (message) => this.#receive(message))
    this.#ended = new Promise((resolve) => {
      this.#process.on('error', (error) => this.#end(resolve, error.message))
      this.#process.on('close', (code, signal) => {
        const error = findErrorLine(this.#stderr)
        this.#end(resolve, `the process exited with ${signal ?? code}: ${error}`)
      })
    })
    running.add(this)
  }

  /** Resolves with the child's startup message. Rejects if it fails to start, or times out. */
  ready () {
    return this.#wait('ready', READY_TIMEOUT_MS, 'the process did not start in time')
  }

  /** Pins all current and future threads to one core. Does nothing without `taskset`. */
  async pin (core) {
    if (!commandExists('taskset')) return
    const parameters = ['-a', '-c', '-p', String(core), String(this.#process.pid)]
    for (let attempt = 1; ; attempt++) {
      try {
        return await promisify(execFile)('taskset', parameters)
      } catch (error) {
        // `taskset` fails if a thread exits after it has listed the threads.
        if (attempt === PIN_ATTEMPTS) throw error
      }
    }
  }

  /** Suspends the process for a part of every period, as the CPU limit of a container does. */
  throttle (share) {
    this.#throttleTimer = setInterval(() => {
      this.#process.kill('SIGCONT')
      setTimeout(() => this.#process.kill('SIGSTOP'), THROTTLE_PERIOD_MS * share)
    }, THROTTLE_PERIOD_MS)
  }

  /** Runs a command in the child. Rejects if it throws or times out, or if the child exits. */
  ask (command, argument) {
    const id = this.#nextId++
    const answer = this.#wait(id, ANSWER_TIMEOUT_MS, `the command ${command} timed out`)
    this.#process.send({ id, command, argument }, (error) => {
      if (error !== null) this.#receive({ id, error: error.message })
    })
    return answer
  }

  /** Receives IPC messages that are not responses to commands. */
  relay = () => {}

  send (message) { this.#process.send(message, () => {}) }

  async stop () {
    this.#process.kill('SIGKILL')
    await this.#ended
  }

  #wait (id, timeoutMs, late) {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => this.#receive({ id, error: late }), timeoutMs)
      this.#pending.set(id, { resolve, reject, timer })
    })
  }

  #receive (message) {
    const { id, answer, error } = message
    if (id === undefined) return this.relay(message)
    const pending = this.#pending.get(id)
    if (pending === undefined) return
    this.#pending.delete(id)
    clearTimeout(pending.timer)
    if (error === undefined) pending.resolve(answer)
    else pending.reject(new Error(error))
  }

  #end (resolve, reason) {
    running.delete(this)
    clearInterval(this.#throttleTimer)
    for (const id of [...this.#pending.keys()]) this.#receive({ id, error: reason })
    resolve()
  }
}

async function stopAllChildren () {
  await Promise.all([...running].map((child) => child.stop()))
}

function findErrorLine (text) {
  const lines = text.split('\n').map((line) => line.trim()).filter((line) => line !== '')
  // Node and Bun print the error at different places in their output, so search for it.
  return lines.find((line) => /error/i.test(line)) ?? lines.at(-1) ?? 'no output'
}

module.exports = { Child, stopAllChildren }

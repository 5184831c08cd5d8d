'use strict'

const { serveParent, readUsage } = require('../harness/control')

/** With their strings and arrays, these take about 48 MB on Node. */
const APP_HEAP_OBJECTS = 400_000

/** Runs one library's server for one task: `node servers/main.js ws '{"task":"echo"}'`. */
async function main ([peer, json]) {
  try {
    const { hasAppHeap = false, ...options } = JSON.parse(json)
    // A global, because an engine may collect a variable that nothing reads.
    if (hasAppHeap) globalThis.appHeap = buildAppHeap()
    const { start } = require(`./${peer}.js`)
    // A task can add its own commands.
    const commands = { usage: readUsage, memory: readMemory }
    const port = await start(options, commands)
    serveParent(commands)
    process.send({ id: 'ready', answer: { port } })
  } catch (error) {
    process.send({ id: 'ready', error: error.message.split('\n')[0] })
  }
}

/** Returns what the rest of an app keeps alive. Each major garbage collection has to visit it. */
function buildAppHeap () {
  return Array.from({ length: APP_HEAP_OBJECTS }, (_, id) => ({ id, name: `user ${id}`, tags: [] }))
}

/** Returns the memory usage in bytes, after garbage collection. */
async function readMemory () {
  for (let round = 0; round < 3; round++) {
    global.gc()
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  const { rss, heapUsed, external } = process.memoryUsage()
  return { rss, heap: heapUsed + external }
}

void main(process.argv.slice(2))

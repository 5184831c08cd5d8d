'use strict'

const { serveParent, readUsage } = require('../harness/control')

/** Runs one library's server for one task: `node servers/main.js ws '{"task":"echo"}'`. */
async function main ([peer, options]) {
  try {
    const { start } = require(`./${peer}.js`)
    // A task can add its own commands.
    const commands = { usage: readUsage, memory: readMemory }
    const port = await start(JSON.parse(options), commands)
    serveParent(commands)
    process.send({ id: 'ready', answer: { port } })
  } catch (error) {
    process.send({ id: 'ready', error: error.message.split('\n')[0] })
  }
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

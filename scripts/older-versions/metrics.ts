// An app on prom-client 14. scripts/test-peers.js compiles and runs it beside the packed package.
import assert from 'node:assert/strict'
import Fastify from 'fastify'
import websock, { createProcedure, defineWebsocketRoute } from 'fastify-websock'
import { websockMetrics } from 'fastify-websock/metrics'
import { connect } from 'fastify-websock/testing'
import { register } from 'prom-client'

const greet = createProcedure().query({ handler: () => 'Hello' })
const route = defineWebsocketRoute({ websocketHandler: { procedures: { greet } } })

const app = Fastify()
await app.register(websock)
await app.register(websockMetrics, { registry: register, callDurationBuckets: [1] })
app.get('/', route)

const client = await connect<typeof route>(app, '/', { timeoutMs: 20_000 })
await client.api.greet()

// A gauge, a counter and a histogram.
const scraped = await register.metrics()
assert.match(scraped, /^websocket_connections\{.*\} 1$/m)
assert.match(scraped, /^websocket_procedure_calls_total\{.*\} 1$/m)
assert.match(scraped, /^websocket_procedure_duration_seconds_count\{.*\} 1$/m)

await app.close()

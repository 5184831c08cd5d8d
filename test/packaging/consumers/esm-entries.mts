// The test copies this file to cjs-entries.cts, too.
import Fastify from 'fastify'
import websock, { typed, type Engine } from 'fastify-websock'
import { asyncapi, type AsyncApiDocument } from 'fastify-websock/asyncapi'
import { ClientError, connect as dial, type Client } from 'fastify-websock/client'
import { websockMetrics, type WebsockMetricsOptions } from 'fastify-websock/metrics'
import { localEngine } from 'fastify-websock/local'
import { natsEngine, type NatsConnection } from 'fastify-websock/nats'
import { encodeBroadcast, postgresEngine, postgresSchema } from 'fastify-websock/postgres'
import { redisEngine, type IoredisClient, type NodeRedisClient } from 'fastify-websock/redis'
import { connect, drive } from 'fastify-websock/testing'
import {
  engineConformance, MemoryNetwork, skipReason, type EngineHarness
} from 'fastify-websock/testing/engines'
import { Registry } from 'prom-client'
import { WebSocket } from 'ws'
import { exchange } from './exchange.cjs'

interface Ask { ref?: string, ask: string }

async function main (): Promise<void> {
  const network = new MemoryNetwork()
  const harness: EngineHarness = { createEngine: () => network.createEngine() }
  const runnable = engineConformance.filter((each) => skipReason(each, harness) === false)
  for (const { run } of runnable) await run(harness)
  const engine: Engine = network.createEngine()
  const app = Fastify()
  await app.register(websock, { engine })
  await app.register(asyncapi, { info: { title: 'Packed' }, routePrefix: '/docs' })
  const metrics: WebsockMetricsOptions = { registry: new Registry(), prefix: 'ws_' }
  await app.register(websockMetrics, metrics)
  void (app.websock.stats().routes satisfies object)
  // @ts-expect-error -- no such option
  void (() => app.register(websockMetrics, { register: metrics.registry }))
  // @ts-expect-error -- no such option
  void (() => app.register(asyncapi, { title: 'Packed' }))
  // @ts-expect-error -- no such option
  void (() => redisEngine(undefined as unknown as NodeRedisClient | IoredisClient, { shard: true }))
  // @ts-expect-error -- not a name
  void (() => localEngine(1) satisfies Engine)
  // @ts-expect-error -- not a connection
  void (() => natsEngine({}) satisfies Engine)
  void (undefined as NatsConnection | undefined)
  // @ts-expect-error -- not a kept topic
  void (() => encodeBroadcast('plain', {}))
  localEngine('packed') satisfies Engine
  const codes = [redisEngine, natsEngine, postgresEngine].map((create) => {
    try { return create({} as never) } catch (error) { return (error as { code: string }).code }
  })
  app.addHook('onReady', async () => {
    const document: AsyncApiDocument = app.asyncapi()
    const yaml = app.asyncapi({ yaml: true })
    if (!document.channels['echo'] || !/^asyncapi: /.test(yaml)) throw new Error('the document')
  })
  const driven = await drive({ websocketHandler: { handleIn: () => {} } }, { codec: 'raw' })
  await driven.app.close()
  const client: Client<{ send: Ask, receive: Ask }> = dial('ws://127.0.0.1:1', { WebSocket })
  // @ts-expect-error -- no such field
  void (() => client.send({ asks: 'x' }))
  client.close()
  const error: unknown = await client.request({ ask: 'x' }).catch((error: unknown) => error)
  const wrong = Object.entries({
    engines: codes.some((code) => code !== 'FST_WEBSOCK_INVALID_CLIENT'),
    postgres: !postgresSchema().includes('CREATE TABLE "websock".pending'),
    testing: typeof connect !== 'function' || driven.end?.type !== 'shutdown',
    suite: runnable.length < 10,
    client: !(error instanceof ClientError)
  }).filter(([, isWrong]) => isWrong)
  if (wrong.length > 0) throw new Error(`incomplete: ${wrong.join()}`)
  await exchange(app, typed)
}

void main()

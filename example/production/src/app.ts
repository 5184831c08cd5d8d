import jwt from '@fastify/jwt'
import postgres from '@fastify/postgres'
import type { FastifyInstance } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import websock from 'fastify-websock'
import { postgresEngine } from 'fastify-websock/postgres'
import { route } from './route.ts'
import { secret } from './write-once.ts'

export async function setUp (app: FastifyInstance): Promise<void> {
  // A secret that was set after `write-once.ts` had loaded does not count.
  if (secret === undefined || secret.length < 32) {
    throw new Error('Set JWT_SECRET to at least 32 characters')
  }

  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  await app.register(jwt, { secret, verify: { requiredClaims: ['sub', 'exp'] } })
  await app.register(postgres, {
    connectionString: readSetting('DATABASE_URL'),
    connectionTimeoutMillis: 5000,
    statement_timeout: 10_000,
    // Frees the locks of a node that has vanished in the middle of a transaction.
    idle_in_transaction_session_timeout: 10_000
  })
  await app.register(websock, {
    engine: postgresEngine(app.pg),
    maxConnections: 10_000,
    maxConnectionsPerKey: 100,
    maxMessageBytes: 16_384,
    rateLimit: { messages: 500, intervalMs: 5000, over: 'wait' }
  })

  app.get('/ws', route)
}

function readSetting (name: string): string {
  const value = process.env[name]
  if (value === undefined || value === '') {
    throw new Error(`Set ${name}`)
  }
  return value
}

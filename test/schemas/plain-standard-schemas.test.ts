// A Standard Schema may be a plain object, whose other fields can look like JSON Schema.
import { type } from 'arktype'
import t from 'tap'
import { z } from 'zod'
import { createCaller } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import { startServer, startUntyped } from '../helpers/server.ts'

const ROW = { name: 'Ann', hash: 'SECRET' }

const standard = {
  version: 1,
  vendor: 'app',
  validate: (row: any) => typeof row?.name === 'string'
    ? { value: { name: row.name } }
    : { issues: [{ message: 'has no name' }] }
}
const User = { '~standard': standard }

const PLAIN: Record<string, object> = {
  'no other field': User,
  'a type': { type: 'object', ...User },
  'a description': { description: 'a public user', ...User },
  'a hidden `~standard`': Object.defineProperty({ title: 'User' }, '~standard', { value: standard })
}
const CODECS = { JSON: {}, 'a codec': { codec: { encode: JSON.stringify, decode: JSON.parse } } }

for (const [title, schema] of Object.entries(PLAIN)) {
  for (const [format, websocketOptions] of Object.entries(CODECS)) {
    void t.test(`one with ${title} validates and strips messages, with ${format}`, async (t) => {
      const { url } = await startUntyped(t, {
        schema: { websocket: { receive: schema, send: schema } },
        websocketOptions: websocketOptions as never,
        websocketHandler: { handleIn: (user, _state, ws) => ws.push({ ...ROW, ...user }) }
      })
      const client = await connect(t, url('/'))
      t.strictSame(await client.askJson({ name: 'Bob' }), { name: 'Bob' })
      await t.rejects(client.ask({ name: 1 }), /closed 1008/)
    })
  }

  void t.test(`one with ${title} validates an input and strips an output`, async (t) => {
    const me = procedure.query({ input: schema, output: schema, handler: () => ROW })
    const { app } = await startServer(t, (app) => {
      app.get('/', { websocketHandler: { procedures: { me } } } as never)
    })
    const caller: any = createCaller({ me }, { server: app })
    t.strictSame(await caller.me({ name: 'Ann' }), { name: 'Ann' })
    await t.rejects(caller.me({}), { message: /has no name/ })
  })
}

const MIXED: Record<string, object> = {
  'a plain one inside a JSON Schema': { type: 'array', items: User },
  'a zod schema inside a JSON Schema': { type: 'array', items: z.string().optional() },
  'one that also has subschemas': { properties: { profile: { kind: 'object' } }, ...User }
}

for (const [title, output] of Object.entries(MIXED)) {
  void t.test(`${title} fails the startup`, async (t) => {
    await t.rejects(start(t, { me: procedure.query({ output, handler: () => ROW }) }), {
      code: 'FST_WEBSOCK_INVALID_SCHEMA'
    })
  })
}

for (const part of ['input', 'output']) {
  void t.test(`the error for an ${part} of another ArkType names the version`, async (t) => {
    const current = type({ name: 'string' })
    // The nodes of ArkType 2 have `includesTransform` in place of `tfs`.
    const internal = { references: [], includesTransform: false }
    const old = Object.create(current, { internal: { value: internal } })
    await t.rejects(start(t, { me: procedure.query({ [part]: old, handler: () => ROW }) }), {
      code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /ArkType 2\. Only ArkType 3 is supported/
    })
  })
}

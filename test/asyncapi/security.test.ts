import type { FastifySchema } from 'fastify'
import t, { type Test } from 'tap'
import { describe, diagnose } from './documents.ts'

const flow = { tokenUrl: 'https://example.com/token', availableScopes: { read: 'Read' } }
const securitySchemes = {
  bearer: { type: 'http', scheme: 'bearer' },
  session: { type: 'httpApiKey', in: 'cookie', name: 'sid' },
  oauth: { type: 'oauth2', flows: { clientCredentials: flow } },
  openId: { type: 'openIdConnect', openIdConnectUrl: 'https://example.com/openid' }
}

const referTo = (name: string) => ({ $ref: `#/components/securitySchemes/${name}` })

/** Checks that the document is valid, and returns the security of the route's operation. */
async function describeRoute (t: Test, requirements: NonNullable<FastifySchema['security']>) {
  const { document } = await describe(t, (app) => {
    app.get('/room', { schema: { security: requirements }, websocketHandler: { handleIn () {} } })
  }, { securitySchemes })
  t.strictSame(await diagnose(document), [], "AsyncAPI's parser accepts the document")
  t.strictSame(Object.keys(document.operations), ['room.receive', 'room.send'])
  const { security, description } = document.operations['room.receive']!
  return { security, description }
}

void t.test('states the roles of a scheme without scopes in the description', async (t) => {
  t.strictSame(await describeRoute(t, [{ bearer: ['admin', 'owner'] }, { session: ['staff'] }]), {
    security: [referTo('bearer'), referTo('session')],
    description: 'Accepted: bearer (admin, owner); or session (staff).'
  })
})

void t.test('accepts a role that is not in an array', async (t) => {
  t.strictSame(await describeRoute(t, [{ bearer: 'admin' as never }]), {
    security: [referTo('bearer')],
    description: 'Accepted: bearer (admin).'
  })
})

void t.test('lists a scheme once if its alternatives differ only in their roles', async (t) => {
  t.strictSame(await describeRoute(t, [{ bearer: ['admin'] }, { bearer: ['owner'] }]), {
    security: [referTo('bearer')],
    description: 'Accepted: bearer (admin); or bearer (owner).'
  })
})

for (const name of ['oauth', 'openId'] as const) {
  const scheme = securitySchemes[name]
  void t.test(`keeps the scopes of an ${scheme.type} scheme`, async (t) => {
    t.strictSame(await describeRoute(t, [{ [name]: ['read'] }]), {
      security: [{ ...scheme, scopes: ['read'] }],
      description: undefined
    })
  })
}

void t.test('states that authentication is optional if a requirement is empty', async (t) => {
  t.strictSame(await describeRoute(t, [{}, { bearer: [] }]), {
    security: [referTo('bearer')],
    description: 'Authentication is optional.'
  })
})

void t.test('omits security if the only requirement is empty', async (t) => {
  t.strictSame(await describeRoute(t, [{}]), { security: undefined, description: undefined })
})

void t.test('describes combined schemes, roles, scopes and an empty requirement', async (t) => {
  t.strictSame(await describeRoute(t, [{ bearer: ['admin'], oauth: ['read'] }, {}]), {
    security: [referTo('bearer'), { ...securitySchemes.oauth, scopes: ['read'] }],
    description: 'Needed together: bearer and oauth. Accepted: bearer (admin) and oauth (read). ' +
      'Authentication is optional.'
  })
})

void t.test('describes the login of ws.authenticate without a declaration', async (t) => {
  const { security } = await describeRoute(t, [{ websockAuth: [] }])
  t.strictSame(security, [referTo('websockAuth')])
})

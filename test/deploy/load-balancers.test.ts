// The advice for load balancers that CI cannot run. traefik.hand.test.ts uses a real Traefik.
import t from 'tap'
import { parse } from 'yaml'
import { connect } from '../helpers/client.ts'
import { findCodeBlock } from '../helpers/manual/pages.ts'
import { startSessionServer, TRAEFIK_CONFIG } from './sessions.ts'

void t.test('a session is saved with the header for Traefik, and not with wss', async (t) => {
  const { url, sessions } = await startSessionServer(t)

  const without = await connect(t, url('/ws'), { headers: { 'X-Forwarded-Proto': 'wss' } })
  t.equal(without.response.headers['set-cookie'], undefined)
  t.equal(sessions.size, 0)

  const { customRequestHeaders } = TRAEFIK_CONFIG.http.middlewares['forwarded-https'].headers
  const { response } = await connect(t, url('/ws'), { headers: customRequestHeaders })
  t.match(response.headers['set-cookie'], [/^sessionId=/])
  t.equal(sessions.size, 1)
})

void t.test('the probe for Kubernetes waits for a slow pod', async (t) => {
  const { spec } = parse(findCodeBlock('example/recipes/supervisors.md', 'readinessProbe'))
  t.equal(spec.containers[0].readinessProbe.timeoutSeconds, 10)
})

import t from 'tap'
import { PATIENT, Recorder } from '../../helpers/shutdown.ts'
import { turns } from '../../helpers/until.ts'

const METHODS: Record<string, (ws: any) => unknown> = {
  postAfter: (ws) => ws.postAfter('forfeit', 0),
  postAt: (ws) => ws.postAt('forfeit', Date.now()),
  postInterval: (ws) => ws.postInterval('tick', 1),
  run: (ws) => ws.run(() => {})
}

for (const [name, call] of Object.entries(METHODS)) {
  void t.test(`ws.${name} in terminate logs one warning`, async (t) => {
    const route = await new Recorder().start(t, PATIENT, {
      async terminate (_reason, _state, ws) {
        call(ws)
        await turns()
        call(ws)
      }
    })
    await route.sendClose()
    await route.closingEntry()
    t.equal(route.warnings.length, 1)
    t.match(route.warnings[0]?.msg, new RegExp(`ws.${name}.*\`terminate\`.*setTimeout`))
  })

  void t.test(`ws.${name} that merely races with a close logs nothing`, async (t) => {
    const route = await new Recorder().start(t, PATIENT, {
      handleIn (_message, _state, ws) { call(ws) }
    })
    await route.send('slow')
    await route.sendClose()
    route.release()
    await route.closingEntry()
    call(route.ws)
    t.strictSame(route.warnings, [])
  })
}

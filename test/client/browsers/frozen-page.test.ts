// A page that enters and leaves the back/forward cache, with simulated events.
import t from 'tap'
import { replace, simulate, Simulation, track } from '../../helpers/client/simulation.ts'
import type { Teardown } from '../../helpers/server.ts'

/** Installs a window and a document. The returned functions emit their events as Chromium does. */
function installPage (t: Teardown) {
  const window = new EventTarget()
  const document = Object.assign(new EventTarget(), { hidden: false })
  replace(t, globalThis, 'addEventListener', window.addEventListener.bind(window))
  replace(t, globalThis, 'document', document)
  const emit = (type: string): void => {
    window.dispatchEvent(Object.assign(new Event(type), { persisted: true }))
  }
  const freeze = (): void => { document.dispatchEvent(new Event('freeze')) }
  return {
    freeze,
    leave () {
      emit('pagehide')
      freeze()
    },
    show: () => emit('pageshow')
  }
}

void t.test('reconnects when the page is shown, without asking shouldReconnect', async (t) => {
  const page = installPage(t)
  const sim = await simulate(t, { shouldReconnect: () => false, giveUp: { attempts: 1 } })
  const request = track(sim.client.request({ text: 'retried' }, { retry: true }))
  page.leave()
  t.match(sim.client.getSnapshot(), { status: 'waiting', code: 1006, reason: 'frozen' })
  sim.client.wake()
  await sim.clock.advance(10_000)
  t.strictSame(sim.sockets.map(({ readyState }) => readyState), [3])

  page.show()
  await sim.settle()
  t.strictSame(sim.textsByConnection, [['retried'], ['retried']])
  t.equal(request.status, 'pending')
})

void t.test('sends the backlog before it disconnects', async (t) => {
  const page = installPage(t)
  const sim = new Simulation(t)
  for (let n = 0; n < 100; n++) sim.client.send({ n })
  await sim.settle()
  page.leave()
  t.equal(sim.socket.sent.length, 100)
})

void t.test('abandons an attempt that is in progress', async (t) => {
  const page = installPage(t)
  const sim = new Simulation(t)
  page.leave()
  await sim.settle()
  t.equal(sim.sockets.length, 0)
  page.show()
  await sim.settle()
  t.equal(sim.status, 'open')
})

void t.test('a client that is closed while it is suspended stays closed', async (t) => {
  const page = installPage(t)
  const sim = await simulate(t)
  page.leave()
  sim.client.close()
  page.show()
  await sim.settle()
  t.strictSame([sim.status, sim.sockets.length], ['closed', 1])
})

void t.test('keeps the connection of a background tab that is frozen', async (t) => {
  const page = installPage(t)
  const sim = await simulate(t)
  page.leave()
  page.show()
  await sim.settle()
  page.freeze()
  t.equal(sim.status, 'open')
})

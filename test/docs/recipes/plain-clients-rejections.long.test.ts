// What the plain clients do when the server rejects a message or a user.
import t from 'tap'
import { skipOnWindows, skipWithout } from '../../helpers/browser.ts'
import {
  createProject, eventually, openScoreboard, readSaved, skipWithoutPython, startNode, startTablet
} from './plain-clients.ts'

const noSymlinks = skipOnWindows('Installing with symlinks')
const noPython = noSymlinks || skipWithoutPython()
const noBrowser = noSymlinks || skipWithout('chromium')

const REMOVE_MEMBERS = "members.set('lobby', [])"
const WRONG_LOGIN = { password: 'wrong' }
const FORGE_TOKENS = `
  app.addHook('onSend', async ({ url }, _reply, payload) => url === '/token' ? 'forged' : payload)`
/** Answers the first request for a token with a page in Latin-1, and the second in ASCII. */
const CAPTIVE_PORTAL = String.raw`
  const pages = [Buffer.from('<p>Caf\xe9', 'latin1'), '<html>\n<p>Log in']
  app.addHook('onSend', async ({ url }, _reply, payload) =>
    url === '/token' ? pages.shift() ?? payload : payload)`

/** Lets each line of the tablet's input be a Python expression. */
const withExpressions = (program: string) => program.replace('int(line)', 'eval(line)')

void t.test('the tablet discards only the bad messages', { skip: noPython }, async (t) => {
  const project = createProject(t)
  const { port } = await startNode(t, project)
  const tablet = startTablet(t, project, port, { edit: withExpressions })
  tablet.stdin.end(['1', '101', '2', 'float("nan")', '3', '"x" * 50_000_000', '4'].join('\n'))

  t.equal(await tablet.exited, 0)
  t.strictSame(readSaved(project), [1, 2, 3, 4])
  t.match(tablet.log, /^.*Discarded.* 1008 .*\n.*Discarded.* 1007 .*\n.*Discarded.*too large\n$/)
})

void t.test('the tablet discards a message after 1009', { skip: noPython }, async (t) => {
  const project = createProject(t)
  const { port } = await startNode(t, project)
  const raiseLimit = 'import sender\nsender.MAX_MESSAGE_BYTES = 100_000\n'
  const tablet = startTablet(t, project, port, {
    edit: (program) => raiseLimit + withExpressions(program)
  })
  tablet.stdin.end(['1', '"x" * 20_000', '2'].join('\n'))

  t.equal(await tablet.exited, 0)
  t.strictSame(readSaved(project), [1, 2])
  t.match(tablet.log, /Discarded.* 1009 /)
})

void t.test('the tablet repeats a message after a close with another cause', {
  skip: noPython
}, async (t) => {
  const project = createProject(t, `
    const closes = [[1008, 'rate limit'], [1011], [1013]]
    app.get('/flaky', {
      websocketHandler: {
        handleIn ({ data }, _state, ws) {
          if (closes.length > 0) return ws.stop('normal', closes.shift())
          return ws.push(['{"id":"another"}', data])
        }
      }
    })`)
  const { port } = await startNode(t, project)
  const tablet = startTablet(t, project, port, {
    edit: (program) => program.replace('/rooms/lobby/points', '/flaky')
  })
  tablet.stdin.end('1\n')

  t.equal(await tablet.exited, 0)
  t.equal(tablet.saved, 1)
  const codes = tablet.log.match(/(?<=Reconnecting after )\d+/g)
  t.strictSame(codes, ['1008', '1011', '1013'])
})

void t.test('the tablet stops, and discards nothing, when it is replaced', {
  skip: noPython
}, async (t) => {
  const project = createProject(t, `
    let isReplaced = false
    app.get('/replacing', {
      websocketHandler: {
        handleIn ({ data }, _state, ws) {
          if (isReplaced) return ws.push(data)
          isReplaced = true
          return ws.stop('normal', [1008, 'replaced'])
        }
      }
    })`)
  const { port } = await startNode(t, project)
  const tablet = startTablet(t, project, port, {
    edit: (program) => program.replace('/rooms/lobby/points', '/replacing')
  })
  tablet.stdin.end('1\n')

  t.equal(await tablet.exited, 1)
  t.match(tablet.log, /PermissionError: A newer connection has taken over/)
  t.notMatch(tablet.log, /Discarded|Reconnecting/)
})

void t.test('the tablet gets past a captive portal', { skip: noPython }, async (t) => {
  const project = createProject(t, CAPTIVE_PORTAL)
  const tablet = startTablet(t, project, (await startNode(t, project)).port)
  tablet.stdin.end('1\n2\n')

  t.equal(await tablet.exited, 0)
  t.strictSame(readSaved(project), [1, 2])
})

void t.test('the page gets past a captive portal', { skip: noBrowser }, async (t) => {
  const { port } = await startNode(t, createProject(t, CAPTIVE_PORTAL))
  const page = await openScoreboard(t, port)

  await eventually(async () => await page.readStatus() === 'Live')
  t.equal(page.countSockets(), 1)
})

for (const { cause, extra, login = {}, code, sockets, status } of [
  { cause: 'is not a member', extra: REMOVE_MEMBERS, code: 4403, sockets: 1, status: /member/ },
  { cause: 'has invalid tokens', extra: FORGE_TOKENS, code: 4401, sockets: 2, status: /log in/ },
  { cause: 'has a wrong password', login: WRONG_LOGIN, code: 4401, sockets: 0, status: /log in/ }
]) {
  void t.test(`the tablet stops if its user ${cause}`, { skip: noPython }, async (t) => {
    const project = createProject(t, extra)
    const node = await startNode(t, project)
    const tablet = startTablet(t, project, node.port, login)
    tablet.stdin.end('1\n')

    t.equal(await tablet.exited, 1)
    t.match(tablet.log, `PermissionError: The server has rejected the user: ${code}`)
    t.strictSame(readSaved(project), [])
    await eventually(() => node.countInLog('"url":"/rooms/lobby/points"') === sockets)
  })

  void t.test(`the page stops if its user ${cause}`, { skip: noBrowser }, async (t) => {
    const { port } = await startNode(t, createProject(t, extra))
    const page = await openScoreboard(t, port, login)

    await eventually(async () => status.test(await page.readStatus() ?? ''))
    t.equal(page.countSockets(), sockets)
    t.strictSame(page.errors, [])
  })
}

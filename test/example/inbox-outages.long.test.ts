import t from 'tap'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startExample } from '../helpers/example.ts'
import { openAs } from './inbox-page.ts'

const skip = skipWithout('chromium')

void t.test('after a network cut both sides have each message once', { skip }, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server, 'Ann')
  const bob = await openAs(t, server, 'Bob')
  await ann.say('before')
  await bob.shows(t, '.entry p', ['before'])

  await bob.goOffline()
  await ann.say('missed')
  await ann.shows(t, '.entry p', ['before', 'missed'])
  await bob.say('queued')
  await bob.shows(t, '.unsent p', ['queued'])

  await bob.goOnline()
  await bob.shows(t, '.entry p, .unsent p', ['before', 'missed', 'queued'])
  await ann.shows(t, '.entry p', ['before', 'missed', 'queued'])
  await ann.shows(t, '.viewers', ['Also here: Bob'])
})

void t.test('a voucher whose reply was lost is sent once', { skip }, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server, 'Ann')
  const bob = await openAs(t, server, 'Bob')
  await bob.page.getByRole('button', { name: 'Voucher…' }).click()
  bob.network.isMute = true
  await bob.sendVoucher(5)
  await ann.page.waitForSelector('.voucherSent')
  await bob.page.keyboard.press('Escape')
  // The dialog reopens while the voucher is being sent.
  await bob.page.waitForSelector('dialog[open]')

  bob.network.cut()
  bob.network.isMute = false
  const code = await (await bob.page.waitForSelector('dialog[open] code')).textContent()
  await ann.say('last')
  await ann.shows(t, '.entry p', [`Voucher ${code} for €5`, 'last'])
})

void t.test('a restart with Redis keeps the history and unsent replies', {
  skip: skip || skipWithout('redis-server')
}, async (t) => {
  const variables = { REDIS_URL: `redis://127.0.0.1:${(await startRedis(t)).port}` }
  const server = await startExample(t, 0, variables)
  const ann = await openAs(t, server, 'Ann')
  await ann.say('before')
  await ann.shows(t, '.unsent', [])

  t.equal(await server.stop(), 0)
  await ann.say('during')
  await ann.shows(t, '.unsent p', ['during'])
  ann.network.targetPort = (await startExample(t, 0, variables)).port
  await ann.goOnline()
  await ann.shows(t, '.unsent', [])
  await ann.shows(t, '.entry p', ['before', 'during'])
})

void t.test('a restart that loses the history resets the page', { skip }, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server, 'Ann')
  await ann.say('before')
  await ann.shows(t, '.unsent', [])

  await server.stop()
  await ann.say('during')
  ann.network.targetPort = (await startExample(t)).port
  await ann.goOnline()
  await ann.shows(t, '.entry p, .unsent p', ['during'])
})

void t.test('pressing Enter three times offline sends one reply', { skip }, async (t) => {
  const ann = await openAs(t, await startExample(t), 'Ann')
  await ann.goOffline()
  await ann.say('hello')
  await ann.page.keyboard.press('Enter')
  await ann.page.keyboard.press('Enter')
  await ann.page.keyboard.type('the next line')

  await ann.goOnline()
  await ann.shows(t, '.unsent', [])
  await ann.shows(t, '.entry p', ['hello'])
  t.equal(await ann.page.getByLabel('Reply').inputValue(), 'the next line')
})

void t.test('an unsent reply survives a switch to another conversation', { skip }, async (t) => {
  const ann = await openAs(t, await startExample(t), 'Ann')
  await ann.goOffline()
  await ann.say('I am late')
  await ann.select('Jonas')
  await ann.shows(t, '[href="#parcel"] .badge', ['1 unsent'])
  t.strictSame(await ann.textsOf('.timeline li'), [], 'nothing of the previous conversation')

  await ann.goOnline()
  await ann.shows(t, '.badge', [])
  t.strictSame(await ann.textsOf('.entry p'), [])
  await ann.open('Maya')
  await ann.shows(t, '.entry p', ['I am late'])
})

void t.test('an unsent reply is not sent in the name of the next user', { skip }, async (t) => {
  const inbox = await openAs(t, await startExample(t), 'Ann')
  await inbox.goOffline()
  await inbox.say('I quit')
  await inbox.page.keyboard.type('a private draft')

  const logOut = inbox.page.getByRole('button', { name: 'Log out' })
  inbox.page.once('dialog', (dialog) => dialog.dismiss())
  await logOut.click()
  t.strictSame(await inbox.textsOf('.unsent p'), ['I quit'], 'the user can cancel the logout')
  inbox.page.once('dialog', (dialog) => dialog.accept())
  await logOut.click()

  inbox.network.reconnect()
  await inbox.logIn('Bob')
  t.equal(await inbox.page.getByLabel('Reply').inputValue(), '')
  await inbox.say('hello')
  await inbox.shows(t, '.unsent', [])
  await inbox.shows(t, '.entry b, .entry p', ['Bob', 'hello'])
})

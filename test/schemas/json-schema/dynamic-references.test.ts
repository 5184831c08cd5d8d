/* A value under a `$dynamicRef` or a `$recursiveRef` is stripped by the target of the standard. */
import t from 'tap'
import { Type } from 'typebox'
import { procedure, start } from '../../helpers/procedures/server.ts'
import type { Schema } from '../differential/send-schemas.ts'
import { count, objectOf, onBothPaths, ROUTES, sendAll, text } from './sending.ts'

const secret = 'password'
const arrayOf = (items: object) => ({ type: 'array', items })

/** The reference and the anchor of a recursive type, in draft 2020-12 and in draft 2019-09. */
const DRAFTS = {
  $dynamicRef: { reference: { $dynamicRef: '#node' }, anchor: { $dynamicAnchor: 'node' } },
  $recursiveRef: { reference: { $recursiveRef: '#' }, anchor: { $recursiveAnchor: true } }
}

/** A generic type, whose `item` allows any value until another type replaces it. */
function buildPage (): Schema {
  const $defs = { item: { $dynamicAnchor: 'item' } }
  return objectOf({ items: arrayOf({ $dynamicRef: '#item' }) }, { $id: 'page', $defs })
}

function pageOf ($id: string, properties: object): Schema {
  return { $id, $ref: 'page', $defs: { item: objectOf(properties, { $dynamicAnchor: 'item' }) } }
}

for (const [keyword, { reference, anchor }] of Object.entries(DRAFTS)) {
  const buildTree = (more?: object) =>
    objectOf({ name: text, count, kids: arrayOf({ ...reference }) }, { ...anchor, ...more })
  const TREE = { secret, kids: [{ name: 'b', secret, kids: [{ name: 'c', secret }] }] }
  const STRIPPED = { count: 1, kids: [{ name: 'b', kids: [{ name: 'c' }] }] }

  for (const [name, buildRoute] of Object.entries(ROUTES)) {
    void t.test(`${name}: strips each level under a ${keyword}`, async (t) => {
      const received = await sendAll(t, buildTree(), onBothPaths(TREE), { route: buildRoute() })
      t.strictSame(received, [STRIPPED, STRIPPED])
    })
  }

  void t.test(`strips under a ${keyword} in a shared schema`, async (t) => {
    const shared = [buildTree({ $id: 'tree' })]
    const received = await sendAll(t, { $ref: 'tree' }, onBothPaths(TREE), { shared })
    t.strictSame(received, [STRIPPED, STRIPPED])
  })

  void t.test(`strips the output of a procedure under a ${keyword}`, async (t) => {
    const tree = procedure.query({ output: buildTree(), handler: () => ({ ...TREE, count: 1 }) })
    const { peer } = await start(t, { tree })
    t.strictSame((await peer.ask('tree')).result, STRIPPED)
  })

  void t.test(`a ${keyword} refers to the outermost type with its anchor`, async (t) => {
    const send = objectOf({ title: text, count, tree: buildTree({ $id: 'tree' }) }, anchor)
    const message = { tree: { name: 'a', kids: [{ name: 'b', title: 'B' }] } }
    const expected = { count: 1, tree: { name: 'a', kids: [{ title: 'B' }] } }
    t.strictSame(await sendAll(t, send, onBothPaths(message)), [expected, expected])
  })

  void t.test(`a ${keyword} ignores the anchor of a type that is not around it`, async (t) => {
    const other = objectOf({ secret: text }, { $id: 'other', ...anchor })
    const send = objectOf({ other, count, tree: buildTree({ $id: 'tree' }) })
    const expected = { count: 1, tree: { kids: STRIPPED.kids } }
    t.strictSame(await sendAll(t, send, onBothPaths({ tree: TREE })), [expected, expected])
  })

  const NULLABLE = {
    anyOf: { anyOf: [reference, { type: 'null' }] },
    nullable: { ...reference, nullable: true }
  }
  for (const [way, next] of Object.entries(NULLABLE)) {
    void t.test(`a ${keyword} allows null through ${way}`, async (t) => {
      const send = objectOf({ count, next }, anchor)
      const expected = { count: 1, next: { next: null } }
      const received = await sendAll(t, send, onBothPaths({ next: { secret, next: null } }))
      t.strictSame(received, [expected, expected])
    })
  }

  void t.test(`the properties beside a ${keyword} are sent too`, async (t) => {
    const favorite = objectOf({ since: count }, reference)
    const send = objectOf({ name: text, count, favorite }, anchor)
    const message = { favorite: { name: 'b', since: 2020, favorite: { since: 2021, secret } } }
    const expected = { count: 1, favorite: { name: 'b', since: 2020, favorite: { since: 2021 } } }
    t.strictSame(await sendAll(t, send, onBothPaths(message)), [expected, expected])
  })

  void t.test(`a ${keyword} in a member refers to the whole union`, async (t) => {
    const leaf = Type.Object({ event: Type.Literal('leaf'), name: Type.String() })
    const all = Type.Unsafe(arrayOf(reference))
    const batch = Type.Object({ event: Type.Literal('batch'), all })
    const message = { event: 'batch', all: [{ event: 'leaf', name: 'a', secret }] }
    t.strictSame(await sendAll(t, { ...anchor, anyOf: [leaf, batch] }, [message]), [
      { event: 'batch', all: [{ event: 'leaf', name: 'a' }] }
    ])
  })
}

void t.test('each use of a generic type strips by its own argument', async (t) => {
  const send = objectOf({
    count,
    users: pageOf('users', { name: text }),
    posts: pageOf('posts', { title: text }),
    anything: { $ref: 'page' }
  })
  const page = { items: [{ name: 'ann', title: 'Hello', secret }] }
  const messages = onBothPaths({ users: page, posts: page, anything: page })
  const expected = {
    count: 1,
    users: { items: [{ name: 'ann' }] },
    posts: { items: [{ title: 'Hello' }] },
    anything: page
  }
  t.strictSame(await sendAll(t, send, messages, { shared: [buildPage()] }), [expected, expected])
})

void t.test('a $dynamicRef to an ordinary anchor is an ordinary reference', async (t) => {
  const $defs = { item: objectOf({ name: text }, { $anchor: 'item' }) }
  const box = objectOf({ item: { $dynamicRef: '#item' } }, { $id: 'box', $defs })
  const send = objectOf({ count, secret: text, box }, { $dynamicAnchor: 'item' })
  const expected = { count: 1, box: { item: { name: 'a' } } }
  const received = await sendAll(t, send, onBothPaths({ box: { item: { name: 'a', secret } } }))
  t.strictSame(received, [expected, expected])
})

void t.test('a $dynamicRef without a target fails the startup', async (t) => {
  const send = objectOf({ user: { $dynamicRef: '#user' } })
  await t.rejects(sendAll(t, send, []), { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /#user/ })
})

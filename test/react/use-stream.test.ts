import t from 'tap'
import { loadReact, renderHook } from '../helpers/client/react.ts'
import { until } from '../helpers/until.ts'
import { describe, serveProcedures } from './procedures.ts'

const react = loadReact()
const { useStream } = react.hooks

void t.test('reads a stream once in StrictMode, and again at restart', async (t) => {
  const { api, events } = await serveProcedures(t)
  const hook = renderHook(t, react, () => useStream(api.words, { words: ['a', 'b'] }), {})
  const first = await hook.until(({ status }) => status === 'ended')
  first.restart()
  const second = await hook.until(({ status, value }) => {
    return status === 'ended' && value !== first.value
  })
  await api.flush()
  t.strictSame([first.value, second.value], [['a', 'b'], ['a', 'b']])
  t.strictSame(events, ['start ab', 'end ab', 'start ab', 'end ab'])
})

void t.test('cancels on the server for a new input, when disabled or unmounted', async (t) => {
  const { api, events } = await serveProcedures(t)
  const hook = renderHook(t, react, (word: string) => {
    return useStream(api.words, { words: [word], hang: true }, {
      enabled: word !== '',
      initial: '>',
      onMessage: (text, token) => text + token
    })
  }, 'a')
  for (const word of ['a', 'b', '', 'c']) {
    hook.render(word)
    await hook.until(({ value }, shown) => shown === word && value === `>${word}`)
  }
  hook.unmount()
  await until(() => events.length === 6)

  t.strictSame(hook.history((state, word) => `${word}: ${describe(state)}`), [
    'a: streaming >', 'a: streaming >a', 'b: streaming >', 'b: streaming >b', ': idle >',
    'c: streaming >', 'c: streaming >c'
  ])
  t.strictSame(events.filter((event) => event.startsWith('cancel')), [
    'cancel a', 'cancel b', 'cancel c'
  ])
})

void t.test('fails with its value when the connection is lost, and never reruns', async (t) => {
  const { api, events, network } = await serveProcedures(t)
  const hook = renderHook(t, react, () => useStream(api.words, { words: ['a'], hang: true }), {})
  await hook.until(({ value }) => value.length === 1)
  network.cut()
  t.equal(describe(await hook.until(({ status }) => status === 'failed')), 'failed a lost')
  await api.flush(undefined, { retry: true })
  t.strictSame(events.filter((event) => event.startsWith('start')), ['start a'])
})

void t.test('fails and cancels when onMessage throws', async (t) => {
  const { api, events } = await serveProcedures(t)
  const hook = renderHook(t, react, () => useStream(api.words, { words: ['a'], hang: true }, {
    initial: '',
    onMessage: (): string => { throw new Error('a bug') }
  }), {})
  t.equal(describe(await hook.until(({ status }) => status === 'failed')), 'failed a bug')
  await until(() => events.includes('cancel a'))
})

void t.test('returns undefined if onMessage does, instead of the initial value', async (t) => {
  const { api } = await serveProcedures(t)
  const hook = renderHook(t, react, () => useStream(api.words, { words: ['a'] }, {
    initial: 'waiting' as string | undefined,
    onMessage: () => undefined
  }), {})
  t.equal((await hook.until(({ status }) => status === 'ended')).value, undefined)
})

void t.test('keeps the identity of an initial value that is written inline', async (t) => {
  const { api } = await serveProcedures(t)
  const hook = renderHook(t, react, (_count: number) => useStream(api.words, { words: [] }, {
    initial: { text: '' },
    onMessage: (_value, text) => ({ text })
  }), 1)
  const { value } = await hook.until(({ status }) => status === 'ended')
  hook.render(2)
  t.equal((await hook.until((_state, count) => count === 2)).value, value)
})

void t.test('starts over when the content of a Map, Set, bigint or bytes changes', async (t) => {
  const { api } = await serveProcedures(t)
  const inputs = [
    new Map([[1, 1]]), new Map([[1, 2]]), new Set([1]), new Set([2]), 1n, 2n,
    Uint8Array.of(1).buffer, Uint8Array.of(2).buffer
  ]
  const hook = renderHook(t, react, (index: number) => {
    const options = { initial: index, onMessage: (value: number) => value }
    return useStream(api.words, inputs[index] as never, options)
  }, 0)
  for (const index of inputs.keys()) {
    hook.render(index)
    t.equal((await hook.until((_state, shown) => shown === index)).value, index)
  }
})

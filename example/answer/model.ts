import { setTimeout as sleep } from 'node:timers/promises'

const MS_PER_WORD = 90

const EXPLANATION = [
  'I am not a real model. I am a generator in example/answer/model.ts, with one response for ' +
    'every prompt.',
  'Reload this page while I write, go offline, or close the browser and open it again. The text ' +
    'will be complete, and I will have run only once.',
  'That works because I run independently of your connection. Each word goes to a topic that ' +
    'keeps it for an hour. After a reconnect, your page sends its last position, and the server ' +
    'replays the words that it has missed.',
  'A real model replaces me in a few lines. You then pay for one response, however often the ' +
    'connection drops.'
].join('\n\n')

/** Yields a response in chunks. `confirm` asks the user, and resolves with their decision. */
export type Model = (
  prompt: string,
  signal: AbortSignal,
  confirm: (text: string) => Promise<boolean>
) => AsyncIterable<string>

/** Imitates an LLM, so that the example runs without a network or an API key. */
export const fakeModel: Model = async function * (prompt, signal, confirm) {
  if (/delete/i.test(prompt)) {
    yield 'I found three unused files. '
    const isAllowed = await confirm('Delete notes.txt, draft.txt and old.txt?')
    yield isAllowed ? 'A real tool would have deleted them now.' : 'I have not deleted them.'
    return
  }
  const words = `You asked: “${prompt}” ${EXPLANATION}`.match(/\S+\s*/g) ?? []
  for (const word of words) {
    await sleep(MS_PER_WORD, undefined, { signal })
    yield word
  }
}

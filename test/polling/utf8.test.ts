import t from 'tap'
import { decodeUtf8 } from '../../src/client/polling/utf8.ts'

void t.test('replaces invalid UTF-8 without TextDecoder too', async (t) => {
  t.intercept(globalThis, 'TextDecoder', { value: undefined })
  t.equal(decodeUtf8(new Uint8Array([0x61, 0xff, 0x62])), 'a\ufffdb')
})

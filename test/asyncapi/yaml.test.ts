import * as fc from 'fast-check'
import * as jsYaml from 'js-yaml'
import t from 'tap'
import { parse } from 'yaml'
import { toYaml } from '../../src/asyncapi/yaml.ts'
import { runs } from '../helpers/random.ts'
import { CAMPAIGN } from '../helpers/scale.ts'

const TRICKY_STRINGS = [
  '', ' ', 'a ', ' a', 'null', 'True', 'no', '~', '1', '1e3', 'e1', '0x1', '.5', '-', '- a', '? a',
  'a: b', 'a #b', '#a', '&a', '*a', '!a', '|', '>', '%', '@a', '`a`', '"', "'", '{a}', '[a]',
  'a\nb', 'a\n', '\na', 'a\n\n  b\n c', 'a\r\nb', 'a\tb\nc', '\u0085', '\u2028', '\uFEFF', '\u0000',
  '\uD800', '😀', '2026-01-31', '<<', '=', '---', '...', 'a\n---\nb', 'x'.repeat(2000), 'y\n'
]

void t.test('parsers of YAML 1.1 and 1.2 read back the same value', async (t) => {
  const text = fc.oneof(
    fc.constantFrom(...TRICKY_STRINGS), fc.string({ unit: 'binary' }), fc.string()
  )
  const json = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 4, depthSize: 'small' },
      text,
      fc.integer(),
      fc.double({ noNaN: true, noDefaultInfinity: true }),
      fc.boolean(),
      fc.constant(null),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(text.filter((key) => key !== '__proto__'), tie('value'), {
        maxKeys: 4, noNullPrototype: true
      })
    )
  })).value
  await fc.assert(fc.property(json, (value) => {
    const yaml = toYaml(value)
    // YAML cannot represent unpaired surrogates.
    const wanted = JSON.stringify(value).replace(/\\ud[89a-f]../g, '\ufffd')
    for (const version of ['1.1', '1.2'] as const) {
      const options = { strict: true, uniqueKeys: true, version }
      t.equal(JSON.stringify(parse(yaml, options)), wanted)
    }
    t.equal(JSON.stringify(jsYaml.load(yaml)), wanted)
  }), runs(CAMPAIGN ? 10_000 : 1000))
})

void t.test('avoids escaped surrogates, which libyaml rejects', async (t) => {
  t.equal(toYaml({ '😀': '𝒳: 😭', text: 'a\n😀' }), '"😀": "𝒳: 😭"\ntext: |-\n  a\n  😀\n')
  t.equal(toYaml(['\ud800', 'a\n\udc00']), '- "\ufffd"\n- |-\n  a\n  \ufffd\n')
})

void t.test('writes a decimal point before an exponent, for YAML 1.1', async (t) => {
  t.equal(toYaml([1e-7, -2e21, 1.5e-7]), '- 1.0e-7\n- -2.0e+21\n- 1.5e-7\n')
})

void t.test('uses block style, and quotes only where needed', async (t) => {
  const list = [{ b: 1, c: [] }, [true, 'yes'], {}]
  const value = { a: '/ws/{room}', list, text: 'one\n\ntwo', none: undefined }
  t.equal(toYaml(value), `a: /ws/{room}
list:
  - b: 1
    c: []
  - - true
    - "yes"
  - {}
text: |-
  one

  two
`)
})

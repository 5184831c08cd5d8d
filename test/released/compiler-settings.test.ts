import { join, resolve } from 'node:path'
import t from 'tap'
import ts from 'typescript'
import { compile } from '../helpers/typescript.ts'

// surface.test.ts compiles all programs with `strict`. These two also need other settings, and
// share one compilation, because most of its time goes into parsing the libraries.
const WRAPPERS = join(__dirname, 'programs/0.5.0-wrappers.mts')
const EXPORTS = join(__dirname, 'programs/0.5.0-exports.mts')

const { program, errorsOf } = compile([WRAPPERS, EXPORTS], {
  strict: false,
  noEmit: false,
  declaration: true,
  emitDeclarationOnly: true,
  paths: {
    'fastify-websock': [resolve(__dirname, '../../dist/entry.d.ts')],
    'fastify-websock/*': [resolve(__dirname, '../../dist/*/index.d.ts')]
  }
})

void t.test('wrappers for 0.5.0 compile with strict: false', async (t) => {
  t.strictSame(errorsOf(WRAPPERS), [])
})

void t.test('the exports of a program for 0.5.0 can be declared with public types', async (t) => {
  t.strictSame(errorsOf(EXPORTS), [])

  let declarations = ''
  const { diagnostics } = program.emit(program.getSourceFile(EXPORTS), (_name, text) => {
    declarations = text
  })
  const errors = diagnostics.map((error) => ts.flattenDiagnosticMessageText(error.messageText, ' '))
  t.strictSame(errors, [])
  t.match(declarations, /export declare const withTimeout/)
  // In an installed package, a path into `dist` would be an error.
  t.strictSame(declarations.match(/import\("\..*?"\)\.\w+/g), null)
})

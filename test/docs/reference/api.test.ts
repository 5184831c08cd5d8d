import t from 'tap'
import ts from 'typescript'
import * as client from '../../../src/client/index.ts'
import * as server from '../../../src/index.ts'
import { readPage } from '../../helpers/manual/pages.ts'

// The API reference is written by hand, because the generic signatures are unreadable when a tool
// prints them. These tests keep it complete.

const SERVER_API = readPage('docs/reference/server-api.md')
const PROCEDURE_API = readPage('docs/reference/procedures.md')
const CLIENT_API = readPage('docs/reference/client-api.md')

/** The public objects, by the prefix of their entries in the reference. */
const OBJECTS = [
  {
    name: 'the handler',
    page: SERVER_API,
    prefix: '',
    members: membersOf('server/handler/handler.ts', 'HandlerWithHandleIn', 'Callbacks')
  },
  {
    name: 'ws',
    page: SERVER_API,
    prefix: 'ws.',
    members: [
      ...membersOf('server/handler/context.ts', 'BaseContext', 'InitContext', 'Context'),
      ...membersOf('server/handler/topic-context.ts', 'TopicContext')
    ]
  },
  {
    name: 'app.websock',
    page: SERVER_API,
    prefix: 'app.websock.',
    members: membersOf('server/plugin/websock.ts', 'Websock')
  },
  {
    name: 'a ref',
    page: SERVER_API,
    prefix: 'ref.',
    members: membersOf('server/handler/ref.ts', 'Ref').filter((name) => name !== 'toJSON')
  },
  {
    name: 'the builder of procedures',
    page: PROCEDURE_API,
    prefix: 'procedure.',
    members: membersOf('server/procedures/types.ts', 'ProcedureBuilder')
  },
  {
    name: 'call',
    page: PROCEDURE_API,
    prefix: 'call.',
    members: membersOf('server/procedures/types.ts', 'Call', 'SerialCall', 'JoinCall')
  },
  {
    name: 'a client',
    page: CLIENT_API,
    prefix: 'client.',
    members: membersOf('client/types.ts', 'Client')
  },
  {
    name: 'a subscription',
    page: CLIENT_API,
    prefix: 'subscription.',
    members: membersOf('client/types.ts', 'Subscription')
  }
]

for (const { name, page, prefix, members } of OBJECTS) {
  void t.test(`the reference has an entry for each member of ${name}`, async (t) => {
    const entries = entriesOf(page)
    t.strictSame(members.filter((member) => !entries.includes(prefix + member)), [])
  })
}

void t.test('the reference has no entry for a member that does not exist', async (t) => {
  for (const { page, prefix, members } of OBJECTS.filter(({ prefix }) => prefix !== '')) {
    const documented = entriesOf(page)
      .filter((entry) => entry.startsWith(prefix))
      .map((entry) => entry.slice(prefix.length))
    t.strictSame(documented.filter((member) => !members.includes(member)), [], prefix)
  }
})

void t.test('the reference has an entry for each export', async (t) => {
  const missing = (exports: object, page: string): string[] =>
    Object.keys(exports).filter((name) => name !== 'default' && !entriesOf(page).includes(name))
  t.strictSame(missing(server, SERVER_API + PROCEDURE_API), [])
  t.strictSame(missing(client, CLIENT_API), [])
})

void t.test('the reference has an entry for each option of the client', async (t) => {
  const options = [
    ...membersOf('client/types.ts', 'LinkOptions', 'AllOptions', 'RequestOptions'),
    ...membersOf('client/calls/api-types.ts', 'CallOptions', 'StreamOptions', 'JoinRoomOptions')
  ]
  const entries = entriesOf(CLIENT_API).map((entry) => entry.split('.')[0])
  t.strictSame(options.filter((option) => !entries.includes(option)), [])
})

/** Returns the names that a page defines in a heading or in the first cell of a table row. */
function entriesOf (page: string): string[] {
  return [...page.matchAll(/^(?:#+|\|) `([\w.]+)/gm)].map(([, name = '']) => name)
}

/** Returns the public members of interfaces, classes or object types in a file below src/. */
function membersOf (file: string, ...types: string[]): string[] {
  const source = ts.createSourceFile(file, readPage(`src/${file}`), ts.ScriptTarget.ES2022)
  const declarations = source.statements.filter((node) =>
    ts.isInterfaceDeclaration(node) || ts.isClassDeclaration(node) ||
    ts.isTypeAliasDeclaration(node))
  return types.flatMap((type) => {
    const declaration = declarations.find(({ name }) => name?.text === type)
    if (declaration === undefined) throw new Error(`src/${file} does not declare ${type}`)
    const members = ts.isTypeAliasDeclaration(declaration)
      ? membersOfLiterals(declaration.type)
      : [...declaration.members]
    return members
      // The published declarations lack these.
      .filter((member) => !member.getFullText(source).includes('@internal'))
      .flatMap(({ name }) => name !== undefined && ts.isIdentifier(name) ? [name.text] : [])
  })
}

function membersOfLiterals (type: ts.TypeNode): ts.TypeElement[] {
  if (ts.isIntersectionTypeNode(type)) return type.types.flatMap(membersOfLiterals)
  return ts.isTypeLiteralNode(type) ? [...type.members] : []
}

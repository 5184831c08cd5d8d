import { randomBytes } from 'node:crypto'

/** Other nodes rely on this length in addresses and in the tokens of long polling. */
const NAME_LENGTH = 12
const DATABASE_PREFIX = /^db(\d+)-/

/**
 * Creates the name of a node. It is random, because connection addresses start with it and must be
 * unique across processes. If the engine has a database number, the name starts with that.
 */
export function createNodeName (database: number | undefined): string {
  const prefix = database === undefined ? '' : `db${database}-`
  return (prefix + randomBytes(NAME_LENGTH).toString('base64url')).slice(0, NAME_LENGTH)
}

/** Returns the database number in the name of a node, if it has one. */
export function databaseOf (node: string): number | undefined {
  const digits = DATABASE_PREFIX.exec(node)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

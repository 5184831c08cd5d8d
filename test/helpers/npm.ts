import { lockedVersionOf, runNpm } from '../../scripts/run-npm.ts'

export { lockedVersionOf, runNpm }

/** The versions of the packages that the manual installs, but that are not devDependencies. */
const OTHER_VERSIONS: Record<string, string> = { 'fastify-cli': '8.0.4' }

/** Splits an argument of a printed `npm install`, such as `fastify@5` or `@types/node`. */
export function parsePackage (argument: string): { name: string, major: string | undefined } {
  const [, name = '', major] = /^(.+?)(?:@(\d+))?$/.exec(argument) ?? []
  return { name, major }
}

/** Gives such an argument an exact version. Throws if the argument asks for another major one. */
export function pin (argument: string): string {
  const { name, major } = parsePackage(argument)
  const version = OTHER_VERSIONS[name] ?? lockedVersionOf(name)
  if (major !== undefined && !version.startsWith(`${major}.`)) {
    throw new Error(`The manual installs ${argument}, but the tests use version ${version}`)
  }
  return `${name}@${version}`
}

import type { FastifySchema } from 'fastify'
import { isRecord } from '../wire/objects.ts'
import {
  checkOptions, FUNCTION, isFunction, ownOptions, type OptionTable
} from '../server/options/check.ts'
import type { BuildLocalReference } from './components.ts'
import type {
  AsyncApiInfo, AsyncApiSecurityScheme, AsyncApiServer, AsyncApiTag, DescribedRoute
} from './types.ts'

/** The options of `app.register(asyncapi, options)`. */
export interface AsyncApiOptions {
  /** The AsyncAPI Info Object. Default: the title `WebSocket API` and the version `0.0.0`. */
  readonly info?: Partial<AsyncApiInfo>
  /** Servers by name. The console can connect to them, in addition to the app that serves it. */
  readonly servers?: Readonly<Record<string, AsyncApiServer>>
  /** Descriptions of the tags that routes list in `schema.tags`. */
  readonly tags?: readonly AsyncApiTag[]
  /** The security schemes that routes refer to in `schema.security`. */
  readonly securitySchemes?: Readonly<Record<string, AsyncApiSecurityScheme>>
  /**
   * Returns the schema, URL and procedures to document for a route. Use it to convert schemas that
   * are not JSON Schema, to add descriptions, or to omit a procedure.
   *
   * An omitted procedure can still be called.
   */
  readonly transform?: (route: DescribedRoute) => {
    readonly schema: FastifySchema
    readonly url: string
    /** Default: the procedures as they are declared. */
    readonly procedures?: DescribedRoute['procedures']
  }
  /** Omits a route from the document by returning true, like `schema.hide: true`. */
  readonly hide?: (route: DescribedRoute) => boolean
  /** Names the components of schemas with an `$id`. Default: the last segment of the id. */
  readonly refResolver?: { readonly buildLocalReference: BuildLocalReference }
  /**
   * The path of the console, such as `/docs`. Without it, nothing is served.
   *
   * The console sends the browser's cookies with the upgrade request, but cannot add other headers.
   */
  readonly routePrefix?: string
}

const OPTIONS: OptionTable<AsyncApiOptions> = {
  info: [{
    expected: 'an object whose title, version and description are strings if set',
    validate: (value) =>
      isRecord(value) &&
      ['title', 'version', 'description'].every((key) => isOptionalString(value[key]))
  }],
  servers: [{
    expected:
      'an object of servers such as { production: { host: "example.com", protocol: "wss" } }',
    validate: (value) =>
      isMapOf(value, ({ host, protocol }) =>
        typeof host === 'string' && typeof protocol === 'string')
  }],
  tags: [{
    expected: 'an array of tags such as { name: "chat", description: "…" }',
    validate: (value) =>
      Array.isArray(value) &&
      value.every((tag) =>
        isRecord(tag) && typeof tag['name'] === 'string' && isOptionalString(tag['description']))
  }],
  securitySchemes: [{
    expected:
      'an object of schemes such as { session: { type: "httpApiKey", in: "cookie", name: "sid" } }',
    validate: (value) => isMapOf(value, ({ type }) => typeof type === 'string')
  }],
  transform: [FUNCTION],
  hide: [FUNCTION],
  refResolver: [{
    expected: 'an object with the function buildLocalReference',
    validate: (value) => isRecord(value) && isFunction(value['buildLocalReference'])
  }],
  routePrefix: [{
    expected: 'a path that begins with / and has no parameters',
    validate: (value) => typeof value === 'string' && /^\/[\w\-.~/]*$/.test(value)
  }]
}

/** Checks the options. Throws FST_WEBSOCK_UNKNOWN_OPTION or FST_WEBSOCK_INVALID_OPTION. */
export function checkAsyncApiOptions (given: AsyncApiOptions): AsyncApiOptions {
  return checkOptions(ownOptions(given, OPTIONS), OPTIONS, 'of fastify-websock/asyncapi')
}

/** True for an object whose keys AsyncAPI allows, and whose values are all valid objects. */
function isMapOf (
  value: unknown,
  isValid: (item: Readonly<Record<string, unknown>>) => boolean
): boolean {
  return (
    isRecord(value) &&
    Object.entries(value).every(
      ([key, item]) => /^[\w.-]+$/.test(key) && isRecord(item) && isValid(item)
    )
  )
}

function isOptionalString (value: unknown): boolean {
  return value === undefined || typeof value === 'string'
}

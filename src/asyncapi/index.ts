export { asyncapi } from './asyncapi.ts'
export type { ProcedureKind } from '../wire/procedure.ts'
export type { AsyncApiOptions } from './options.ts'
export type { BuildLocalReference } from './components.ts'
export type {
  AsyncApi,
  AsyncApiChannel,
  AsyncApiDocument,
  AsyncApiInfo,
  AsyncApiMessage,
  AsyncApiOperation,
  AsyncApiParameter,
  AsyncApiSecurityScheme,
  AsyncApiServer,
  AsyncApiTag,
  AsyncApiWsBinding,
  DescribedProcedure,
  DescribedRoute,
  DocumentSchema
} from './types.ts'

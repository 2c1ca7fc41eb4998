/**
 * The four `define…` functions and their types, for files that a front end
 * imports too. Outside Node.js, this entry point is `definitions-browser.ts`.
 * @module rx-cluster/definitions
 */
export {
  type PresenceDefinition,
  type StreamDefinition,
  type TopicDefinition,
  definePresence,
  defineStream,
  defineTopic,
} from './services/flow/definitions.ts'
export type { InputOf, OutputOf } from './common/ports/schema.ts'
export { defineRequest } from './services/requests/define-request.ts'
export type { RequestDefinition } from './services/requests/request-definition.ts'

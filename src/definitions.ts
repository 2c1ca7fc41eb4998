/**
 * `rx-cluster/definitions`: the four `define…` functions and their types, for files that a front end
 * imports too. Outside Node.js, this entry point is `definitions-browser.ts`.
 */
export {
  type PresenceDefinition,
  type StreamDefinition,
  type TopicDefinition,
  definePresence,
  defineStream,
  defineTopic,
} from './flow/definitions.ts'
export type { InputOf, OutputOf } from './ports/schema.ts'
export { defineRequest } from './requests/define-request.ts'
export type { RequestDefinition } from './requests/request-definition.ts'

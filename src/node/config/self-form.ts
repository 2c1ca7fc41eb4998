/** The "self" config format, which has only the node's own address and lists no peers. */
import { COMMON_FIELDS, PUBLIC_KEY_FIELD, endpointCodec } from './config-codecs.ts'
import { strictObject } from './strict-object.ts'

const REQUIRED_FIELDS = { endpoint: endpointCodec('connect') }
const OPTIONAL_FIELDS = { bind: endpointCodec('bind'), publicKey: PUBLIC_KEY_FIELD }

/** The fields specific to a config that has only the node's own address. */
export const SELF_FIELDS = { ...REQUIRED_FIELDS, ...OPTIONAL_FIELDS }

/** The codec for a whole config that has only the node's own address. */
export const SelfForm = strictObject('an object', REQUIRED_FIELDS, {
  ...OPTIONAL_FIELDS,
  ...COMMON_FIELDS,
})

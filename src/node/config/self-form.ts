/** The form of a config that names one node alone, by its address. */
import { COMMON_FIELDS, PUBLIC_KEY_FIELD, endpointCodec } from './config-codecs.ts'
import { strictObject } from './strict-object.ts'

const REQUIRED_FIELDS = { endpoint: endpointCodec('connect') }
const OPTIONAL_FIELDS = { bind: endpointCodec('bind'), publicKey: PUBLIC_KEY_FIELD }

/** The fields that only this form has. */
export const SELF_FIELDS = { ...REQUIRED_FIELDS, ...OPTIONAL_FIELDS }

/** The codec of a file in this form. */
export const SelfForm = strictObject('an object', REQUIRED_FIELDS, {
  ...OPTIONAL_FIELDS,
  ...COMMON_FIELDS,
})

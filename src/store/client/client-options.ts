/** The options that every store has, with or without a replica. */
import { A_SCHEMA, decodeWith } from '../../operators/internal/decode-with.ts'
import type { ClientOptions } from './store.ts'
import type { ClientSetup } from './store-client.ts'
import { countFrom } from '../../model/check-arguments.ts'
import { defaultScheduler } from '../../ports/system.ts'

const VALUE_BYTES = 1024 * 1024

/** The rules of the options that only a store has. */
export const CLIENT_RULES = { maxValueBytes: countFrom({ min: 1 }), schema: A_SCHEMA }

/** @param call the function with the options, for messages */
export function clientSetupOf(
  call: string,
  { maxValueBytes = VALUE_BYTES, schema, scheduler = defaultScheduler }: ClientOptions,
): Omit<ClientSetup, 'access'> {
  const decode = schema === undefined ? undefined : decodeWith([call, 'schema'], schema)
  return { scheduler, maxValueBytes: Math.min(maxValueBytes, VALUE_BYTES), decode }
}

/** The options shared by `openStore` and `connectStore`. */
import { A_SCHEMA, type Decode, decodeWith } from '../../../common/handlers/decode-with.ts'
import type { ClientOptions } from './store.ts'
import type { Random } from '../../../common/base/seeded-random.ts'
import type { SchedulerLike } from 'rxjs'
import { countFrom } from '../../../common/model/check-arguments.ts'
import { defaultScheduler, systemRandom } from '../../../common/runtime/system.ts'

const VALUE_BYTES = 1024 * 1024
const PENDING_MAX = 10_000

/** The options of a store handle, with defaults applied. */
export interface ClientSetup {
  readonly scheduler: SchedulerLike
  readonly random: Random
  readonly maxValueBytes: number
  readonly maxPending: number
  /** Validates and decodes values with the schema, if there is one. */
  readonly decode: Decode<unknown> | undefined
}

/** The validation rules for the store-specific options. */
export const CLIENT_RULES = { maxValueBytes: countFrom({ min: 1 }), schema: A_SCHEMA }

/** @param call the name of the calling function, for error messages */
export function clientSetupOf(
  call: string,
  options: ClientOptions & {
    readonly maxPending?: number | undefined
    readonly random?: Random | undefined
  },
): ClientSetup {
  const { maxValueBytes = VALUE_BYTES, maxPending = PENDING_MAX } = options
  const { schema, scheduler = defaultScheduler, random = systemRandom } = options
  const decode = schema === undefined ? undefined : decodeWith([call, 'schema'], schema)
  return {
    scheduler,
    random,
    maxPending,
    maxValueBytes: Math.min(maxValueBytes, VALUE_BYTES),
    decode,
  }
}

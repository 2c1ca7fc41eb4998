/** The default limits, which can also be read under their deprecated names. */
import { DEFAULT_LIMITS as CURRENT, type Limits } from '../common/model/limits.ts'
import {
  type FormerLimits,
  type FormerValue,
  LIMIT_NAMES,
  aliased,
} from '../common/compat/names.ts'

/** The limits that apply if the config does not set them. */
export const DEFAULT_LIMITS: Limits & { [Name in keyof FormerLimits]: FormerValue } = aliased(
  CURRENT,
  LIMIT_NAMES,
)

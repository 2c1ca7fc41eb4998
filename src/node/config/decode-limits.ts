/** Validates the limits that are passed to `node.channel`, `simulate` or `explore`. */
import { LIMIT_FIELDS } from './config-codecs.ts'
import type { Limits } from '../../common/model/limits.ts'
import type { OptionalFields } from '../../common/base/defined.ts'
import { formatIssues } from '../../common/base/decode-issues.ts'
import { isLeft } from 'fp-ts/lib/Either.js'
import { strictObject } from './strict-object.ts'

const AnyLimits = strictObject('an object of node limits', {}, LIMIT_FIELDS)

/** Validates node limits. Returns every problem, formatted as `limits.ttlMs: expected …, got …`. */
export function limitIssues(limits: OptionalFields<Limits>): readonly string[] {
  const decoded = AnyLimits.decode(limits)
  return isLeft(decoded) ? formatIssues(decoded.left, { root: 'limits', whole: 'limits' }) : []
}

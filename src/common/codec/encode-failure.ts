/** Builds the path of a value that cannot be encoded, without slowing down messages that can be. */
import { formatPath } from '../base/describe-value.ts'
import { toText } from '../base/thrown-text.ts'
import { NotEncodableError } from '../ports/codec.ts'

/** Thrown inside the encoder. Each enclosing level adds to the path as the failure propagates. */
export class Failure {
  /** The containers and keys that lead to the offending value, from outermost to innermost. */
  readonly trail: (string | number | object)[] = []
  readonly found: string
  readonly limit: 'depth' | 'values' | undefined

  constructor(found: string, limit?: Failure['limit']) {
    this.found = found
    this.limit = limit
  }
}

/**
 * Prepends steps to the path of a failure. Any other error comes from a getter, a proxy or
 * `toJSON`, and is first wrapped in a `Failure`.
 */
export function within(error: unknown, ...steps: Failure['trail']): Failure {
  const failure =
    error instanceof Failure ? error : new Failure(`a value that cannot be read (${toText(error)})`)
  failure.trail.unshift(...steps)
  return failure
}

/**
 * Converts a failure to a `NotEncodableError`. A circular reference first hits the depth or size
 * limit, and is recognised here by an object that occurs twice in the path.
 */
export function errorOf({ trail, found, limit }: Failure): NotEncodableError {
  const keys: (string | number)[] = []
  for (const [at, step] of trail.entries()) {
    if (typeof step !== 'object') keys.push(step)
    else if (trail.indexOf(step) < at)
      return new NotEncodableError(formatPath('msg', keys), 'a cycle')
  }
  const path = formatPath('msg', limit === 'depth' ? [] : keys)
  return new NotEncodableError(path, found, limit === 'values' ? 'too-complex' : undefined)
}

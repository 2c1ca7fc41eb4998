/** Finds the path of a value that cannot be encoded, at no cost to the messages that can. */
import { formatPath } from '../base/describe-value.ts'
import { toText } from '../base/thrown-text.ts'
import { NotEncodableError } from '../ports/codec.ts'

/** Thrown inside the encoder. A failure collects its path on its way out. */
export class Failure {
  /** The objects that hold the value and the keys that lead to it, from the outside in. */
  readonly trail: (string | number | object)[] = []
  readonly found: string
  readonly limit: 'depth' | 'values' | undefined

  constructor(found: string, limit?: Failure['limit']) {
    this.found = found
    this.limit = limit
  }
}

/** Adds to the trail of a failure. Any other error is that of a getter, a proxy or `toJSON`. */
export function within(error: unknown, ...steps: Failure['trail']): Failure {
  const failure =
    error instanceof Failure ? error : new Failure(`a value that cannot be read (${toText(error)})`)
  failure.trail.unshift(...steps)
  return failure
}

/** A cycle runs into one of the limits, and shows as a holder that the trail has twice. */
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

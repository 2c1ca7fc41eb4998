/** The function `oneOf`. */
import { A_STRING, checkOptions } from '../../common/model/check-arguments.ts'
import type { OneOf } from '../../common/ports/flow-port.ts'

const OPTIONS = { optional: { key: A_STRING } }

/**
 * Addresses a request or a stream to any node that offers it, including this node.
 *
 *     observe(node, oneOf({ key: user }), Feed, user)
 *
 * Without a key, `oneOf` picks the provider with the fewest pending calls from this node. It skips
 * providers that are failing or slow while the others are healthy. With a key, all callers that see
 * the same providers pick the same one. This gives affinity, not mutual exclusion: during a
 * partition, a key has a provider on each side.
 *
 * An occasional call still goes to a provider that is skipped, and may fail.
 *
 * @throws ClusterError `INVALID_ARGUMENT` if the key is not a string
 */
export function oneOf(options: { readonly key?: string | undefined } = {}): OneOf {
  checkOptions('oneOf', options, OPTIONS)
  return { type: 'one-of', key: options.key }
}

/** The function `expectErrors`. */
import { flowOf } from '../services/flow/flow.ts'
import { type Rule, checkArgument } from '../common/model/check-arguments.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { servicesOf } from '../common/ports/node-services.ts'
import { storeMetersOf } from '../raft/replication/admin/store-meters.ts'

const CODES: Rule = {
  expected: 'an array of error codes, such as ["NOT_FOUND"]',
  accepts: (value) =>
    Array.isArray(value) && [...value].every((code) => typeof code === 'string' && code !== ''),
}

/**
 * Marks error codes as ordinary answers, which are no sign of a fault.
 *
 * ```ts no-run
 * import { createNode, expectErrors } from 'rx-cluster'
 *
 * const node = await createNode('cluster.json', 1)
 * expectErrors(node, ['NOT_FOUND', 'OUT_OF_STOCK'])
 * ```
 *
 * Calls still fail with these errors, and the metrics count them with the label `expected="true"`.
 * They fire no alert, and appear neither among the problems nor in the log. Call it on callers and
 * providers alike. Later calls add to the list.
 *
 * This holds for services, store calls and the jobs of a store. `KEY_MOVED` is always expected.
 *
 * @param codes the `code` of what a handler throws, or of a `ClusterError`
 */
export function expectErrors(node: ClusterNode, codes: readonly string[]): void {
  const { meters } = flowOf('expectErrors', node)
  checkArgument('expectErrors', 'codes', codes, CODES)
  for (const code of codes) {
    meters.expected.add(code)
    storeMetersOf(node)?.expected.add(code)
    servicesOf(node)?.tallies?.expected.add(code)
  }
}

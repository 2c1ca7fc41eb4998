/** Checks that all endpoints in a config use the same transport. */
import { describeValue } from '../../common/base/describe-value.ts'
import { transportOf } from '../../common/model/endpoint.ts'
import type { Config } from './config.ts'

/** Returns an error message if two endpoints need different transports, or else undefined. */
export function mixedSchemes(endpoint: string, other: string): string | undefined {
  if (transportOf(endpoint) === transportOf(other)) return undefined
  const found = `got ${describeValue(endpoint)}: a cluster cannot mix these schemes`
  return `expected the same scheme as ${describeValue(other)}, ${found}`
}

/**
 * Checks that a config's addresses, keys and `tls` or `nats` settings all fit one transport.
 * Returns each problem as `path: expected …, got …`.
 */
export function schemeProblems({
  members,
  self,
  addressing,
  tls,
  nats,
}: Config): readonly string[] {
  const nodes = self === undefined ? [...members.values()] : [self]
  const first = nodes[0]?.endpoint ?? ''
  const isTls = transportOf(first) === 'tls'
  const isNats = transportOf(first) === 'nats'
  const withoutKeys =
    (isTls && 'tls:// uses certificates or a cluster secret') ||
    (isNats && 'the NATS server authenticates the nodes')
  const problems: string[] = []
  for (const [index, node] of (addressing === undefined ? nodes : nodes.slice(0, 1)).entries()) {
    const path = self === undefined ? `peers[${index}].` : ''
    const found = {
      [`${path}endpoint`]: mixedSchemes(node.endpoint, first),
      [addressing ? 'selfHandle' : `${path}bind`]:
        mixedSchemes(node.bind, node.endpoint) ??
        (isNats &&
          node.bind !== node.endpoint &&
          `expected the same address as the node's endpoint (${describeValue(node.endpoint)}), ` +
            `got ${describeValue(node.bind)}`),
      [`${path}publicKey`]:
        withoutKeys && node.publicKey && `expected none, because ${withoutKeys}`,
    }
    for (const [key, problem] of Object.entries(found))
      if (problem) problems.push(`${key}: ${problem}`)
  }
  if (tls !== undefined && !isTls) {
    problems.push(`tls: expected tls:// endpoints when "tls" is set, got ${describeValue(first)}`)
  }
  if (nats !== undefined && !isNats) {
    const found = describeValue(first)
    problems.push(`nats: expected nats:// endpoints when "nats" is set, got ${found}`)
  }
  return problems
}

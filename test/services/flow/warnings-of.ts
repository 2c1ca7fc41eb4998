import { flowOf } from '../../../src/services/flow/flow.ts'
import type { ClusterNode } from '../../../src/index.ts'

/** Collects the warnings of a simulated node, which are otherwise silent. */
export function warningsOf(node: ClusterNode): string[] {
  const warnings: string[] = []
  flowOf('test', node).mesh.environment.warn = (message) => void warnings.push(message)
  return warnings
}

/** Why a node does not follow a source of its peers, for its status and its metrics. */
import { servicesOf } from '../common/ports/node-services.ts'
import type { NodeStatus } from './node-status.ts'
import { shorten } from './preview.ts'

const TEXT_MAX = 1_000

/** Returns undefined while the node uses all that its sources say. */
export function unusablePeersOf(node: object): NodeStatus['unusable'] {
  const discovering = servicesOf(node)?.peers.discovering
  const [ofFile] = discovering?.invalidFiles.values() ?? []
  if (ofFile !== undefined)
    return { reason: shorten(ofFile.message, TEXT_MAX), needsRestart: false, isFile: true }
  const { error, needsRestart = false } = discovering?.unusable() ?? {}
  return error && { reason: shorten(error.issues?.[0] ?? error.message, TEXT_MAX), needsRestart }
}

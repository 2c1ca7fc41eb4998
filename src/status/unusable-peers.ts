/** Explains why a node ignores discovered peers or its config file, for its status and metrics. */
import { servicesOf } from '../common/ports/node-services.ts'
import type { NodeStatus } from './node-status.ts'
import { shorten } from './preview.ts'

const TEXT_MAX = 1_000

/** Returns undefined if the node can use every entry from its peer sources. */
export function unusablePeersOf(node: object): NodeStatus['unusable'] {
  const discovering = servicesOf(node)?.peers.discovering
  const [ofFile] = discovering?.invalidFiles.values() ?? []
  if (ofFile !== undefined)
    return { reason: shorten(ofFile.message, TEXT_MAX), needsRestart: false, isFile: true }
  const { error, needsRestart = false } = discovering?.unusable() ?? {}
  return error && { reason: shorten(error.issues?.[0] ?? error.message, TEXT_MAX), needsRestart }
}

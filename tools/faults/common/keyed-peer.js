/** A busy peer with keys, for scenarios that end or starve the node beside it. */
import { freePort } from '../../harness/ports.js'
import { join } from 'node:path'
import { endpointAt, secretOfRun } from './transport.js'

const PID = 1
/** The pid of the node beside it. */
const OTHER = 2
const MESSAGES_PER_SECOND = 2_000

/** Starts it. @returns its process, and the settings of the node that it sends to */
export async function startKeyedPeer(harness, directory, seed) {
  const common = { cluster: 'faults', clusterSecret: secretOfRun() }
  const journal = join(directory, 'peer')
  const own = { pid: PID, incarnation: 0, seed, startMs: Date.now(), journal }
  const child = await harness.start('peer', 'soak/node.js', { ...common, ...own })
  const port = await freePort()
  await child.ask('peers', { ports: [[OTHER, port]] })
  child.send('rate', { perSecond: MESSAGES_PER_SECOND })
  const peer = { pid: PID, endpoint: endpointAt(child.hello.port) }
  return { child, settings: { ...common, pid: OTHER, port, peer } }
}

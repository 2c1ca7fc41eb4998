/**
 * Detects peers on NATS that run 0.16.0. They announce their services and presence on the bus, where
 * this node does not read them. So both sides would run every job, and look healthy.
 */
import { noop } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import { FEATURE } from '../association/packet.ts'

/** The bus subjects on which only older peers publish. Their messages are not read. */
const OLDER_SUBJECTS = ['d.>', 'q.>']

/** The upgrade step that every report of an older peer names. */
export const FULL_STOP =
  'stop all nodes of one release before you start those of the other, because services, topics ' +
  'and presence on NATS do not work between them'

/** The connected peers that do not share this node's directory. */
export class OlderPeers {
  readonly #mesh: Mesh
  readonly #pids = new Set<Pid>()
  #isWatching = false

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  /** The older peers. Empty until `watch`, because streams to a pid work with any release. */
  get pids(): Pid[] {
    return this.#isWatching ? [...this.#pids] : []
  }

  /** Starts to report older peers, because this node now depends on the directory. */
  watch(): void {
    if (this.#isWatching) return
    this.#isWatching = true
    for (const pid of this.#pids) this.#warn(pid)
    // An older peer does not dial this node when it begins to use services, so this node dials it.
    const { bus, peers, lifetime } = this.#mesh
    const handler = { message: (pid: Pid) => peers.get(pid)?.probe(), subscribed: noop }
    for (const subject of OLDER_SUBJECTS) lifetime.add(bus?.subscribe(subject, handler))
  }

  /** Checks the features in a peer's first `mark` message. */
  met({ pid, features }: Association): void {
    const { isOnBus, peers } = this.#mesh
    if (!isOnBus || (features & FEATURE.allRecords) !== 0 || peers.get(pid)?.isOccasional) return
    this.#pids.add(pid)
    if (this.#isWatching) this.#warn(pid)
  }

  lost({ pid }: Association): void {
    this.#pids.delete(pid)
  }

  #warn(pid: Pid): void {
    const { environment, pid: ownPid } = this.#mesh
    environment.warn?.(`node ${ownPid} has met node ${pid} of an older release: ${FULL_STOP}`)
  }
}

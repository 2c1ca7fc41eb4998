/** The pipeline of a channel: connects at first use, and follows the main link of each peer. */
import type { NodeConfig } from '../config/config.ts'
import { GROUP_CHANNELS } from '../../common/model/channel.ts'
import type { Link, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import { describeLackOfChannels } from '../sending/rerouting.ts'
import type { PeerOutbox } from '../sending/peer-outbox.ts'
import { Pipeline, type PipelineSetup, type SharedParts } from './pipeline.ts'

/** A pipeline whose `linkStates` combine its own links with the main ones. */
export class ChannelPipeline extends Pipeline {
  readonly name: string
  readonly config: NodeConfig
  /** Called when a link may have changed, or a peer was added or removed. */
  onChanged: ((pid: Pid) => void) | undefined
  readonly #main: Pipeline
  /** Whether it connects to every peer, without waiting for an envelope. */
  #isEager = false

  constructor(
    shared: SharedParts,
    channel: NonNullable<PipelineSetup['channel']>,
    config: NodeConfig,
    divert: PipelineSetup['divert'],
  ) {
    super(shared, { config, channel, divert, onLink: (pid) => this.#showLink(pid) })
    this.name = channel.name
    this.config = config
    this.#main = channel.main
    this.receiver.start(this.inbox)
  }

  /** Connects to all peers, present and future. */
  connectAll(): void {
    if (this.#isEager) return
    this.#isEager = true
    this.followAll()
  }

  followAll(): void {
    for (const pid of [...this.dispatcher.pids]) this.follow(pid)
  }

  /** Applies the present state of the main link to a peer. */
  follow(pid: Pid): void {
    this.dispatcher.mainLinkChanged(pid)
    if (this.#isEager) this.dispatcher.outboxes.get(pid)?.attach()
    this.#showLink(pid)
  }

  override setPeers(peers: Peers): void {
    const former = [...this.dispatcher.outboxes.keys()]
    super.setPeers(peers)
    for (const pid of former) if (!peers.has(pid)) this.onChanged?.(pid)
  }

  override removePeer(pid: Pid): void {
    super.removePeer(pid)
    this.onChanged?.(pid)
  }

  #showLink(pid: Pid): void {
    this.onChanged?.(pid)
    const own = this.dispatcher.outboxes.get(pid)
    const main = this.#main.dispatcher.outboxes.get(pid)
    if (own === undefined || main === undefined) return
    const { state, reason } = this.#linkOf(own, main)
    this.linkStates.set(pid, state, reason)
  }

  #linkOf({ link, connectedTo }: PeerOutbox, main: PeerOutbox): Omit<Link, 'sinceMs'> {
    if (main.lacksChannels) {
      if (GROUP_CHANNELS.includes(this.name)) return main.link
      return { state: 'down', reason: describeLackOfChannels(main.pid) }
    }
    if (connectedTo !== undefined) return link
    if (main.connectedTo === undefined) return main.link
    // The first envelope to a healthy peer must not make its link flicker.
    const isUntried = link.state === 'connecting' && link.reason === undefined
    return isUntried && !this.#isEager ? main.link : link
  }
}

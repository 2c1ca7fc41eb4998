/**
 * The pipeline of a channel. It dials a peer at first use, and only while the main link to that
 * peer is connected.
 */
import type { NodeConfig } from '../config/config.ts'
import { GROUP_CHANNELS } from '../../common/model/channel.ts'
import type { Link, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import { describeLackOfChannels } from '../sending/dispatcher.ts'
import type { PeerOutbox } from '../sending/peer-outbox.ts'
import { Pipeline, type PipelineSetup, type SharedParts } from './pipeline.ts'

/**
 * A channel's pipeline. Its `linkStates` combine the state of its own links with the state of the
 * main links.
 */
export class ChannelPipeline extends Pipeline {
  readonly name: string
  readonly config: NodeConfig
  /** Called when a link may have changed, or a peer was added or removed. */
  onChanged: ((pid: Pid) => void) | undefined
  readonly #main: Pipeline
  /** Whether the channel connects to every peer in advance, instead of at the first envelope. */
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

  /** Connects to all current and future peers. */
  connectAll(): void {
    if (this.#isEager) return
    this.#isEager = true
    this.followAll()
  }

  followAll(): void {
    for (const pid of [...this.dispatcher.pids]) this.follow(pid)
  }

  /** Updates this channel's link to a peer from the current state of the main link. */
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
    // Show the main link's state during the channel's first connect, so that the first envelope
    // does not make a healthy link flicker to `connecting`.
    const isUntried = link.state === 'connecting' && link.reason === undefined
    return isUntried && !this.#isEager ? main.link : link
  }
}

/** `replayRecording`: feeds the recorded input of a node to a protocol, in virtual time. */
import { noop } from 'rxjs'
import type { Member, NodeConfig } from '../../node/config/config.ts'
import type { NodeTraceEvent, ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import type { Peer } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Protocol } from '../simulation/world.ts'
import type { Recording } from '../../node/recording/recording.ts'
import { ReplayWorld } from './replay-world.ts'
import { A_FUNCTION, checkArgument, checkOptions } from '../../common/model/check-arguments.ts'
import { A_SEED } from '../simulation/check-options.ts'
import { checkRecording } from '../../node/recording/check-recording.ts'
import { type Differences, differencesOf } from './differences.ts'
import { inVirtualTime } from '../simulation/time/in-virtual-time.ts'
import { allPeersIn, peerIncarnationsOf } from './peer-incarnations.ts'
import { FLOW_CHANNEL } from '../../common/model/channel.ts'
import { transportOf } from '../../common/model/endpoint.ts'
import { withHandlerObserver } from '../../common/ports/handler-observer.ts'
import type { Flow } from '../../services/flow/flow.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import { compareFlow, flowLimitsOf, isFlow, withoutIgnoredPackets } from './flow-content.ts'
import { messageKey, userChannelOf } from './reply-ids.ts'

const BUS_UNRECORDED =
  "on NATS, the messages of topics with via: 'bus' are not recorded, so they cannot be replayed"

/** The result of a replay. */
export interface Replay {
  /** The events of the node and its protocol (`output`, `timer`, `failed`). */
  readonly trace: readonly NodeTraceEvent[]
  /**
   * Whether the replay matches the recording: `inbox` and `sends` list no differences, and the
   * protocol uses nothing that the recording lacks.
   */
  readonly same: boolean
  /**
   * Differences in what the inbox emitted, including when it was emitted. There are none unless the
   * protocol pauses the inbox or changes the peers. `missing` also has the envelopes for streams,
   * services, topics and presence that only the replayed node has discarded.
   */
  readonly inbox: Differences<ReceivedEvent>
  /**
   * Differences in what was sent to each peer, in order. Times are not compared. Neither is
   * `msgId`, because one extra message would change all later ids. For streams, services, topics
   * and presence, the values and completions are compared, and the packets that contain a
   * difference are listed. `added` omits answers to the calls that the recorded node refused or
   * stopped while it was closing, and the fetches of retained messages that it left unfinished.
   */
  readonly sends: Differences<SentEvent>
  /**
   * Why the replay can differ even with a correct protocol: some requests did not receive their
   * recorded replies, stream, service, topic or presence traffic differs, or a topic has bypassed the
   * recording. Otherwise it is empty.
   *
   * It omits two causes: retained topics beside a silent or late peer, and a peer that was removed
   * and added within one task.
   */
  readonly reasons: readonly string[]
}

/** Options for `replayRecording`. */
export interface ReplayOptions {
  /** The seed of the protocol's random numbers. Default: 1. */
  readonly seed?: number | undefined
}

/**
 * Replays a recording. The node has the recorded incarnation and limits, and runs `protocol`. Its
 * inbox emits the recorded envelopes (same pid, incarnation, `msgId`, headers, and message or
 * error) in the same order and at the same times, in virtual time. A reply's `re` refers to the
 * replayed counterpart of the envelope that it originally answered.
 *
 * Its peers are scripted: real nodes with the recorded incarnations, on a network without delay. At
 * the recorded times, each peer sends what the node received from it. All envelopes therefore pass
 * through the link protocol, and receipts, `links` and dead letters come from the production code.
 * Links come up and go down at the recorded times; the state `unresponsive` is not replayed.
 *
 * Packets for streams, services, topics and presence are not sent again if they arrived after the
 * closing node had stopped reading them.
 *
 * The protocol has to reproduce everything else. If the recorded node sent something that was not
 * caused by its inbox, links, peers or timers, that envelope appears in `sends.missing`. If the
 * start of the recording was dropped, the protocol starts from its initial state at the first
 * remaining event.
 *
 * ```ts
 * const recording = parseRecording(readFileSync('node-1.jsonl', 'utf8'))
 * expect(replayRecording(recording, elect).sends).toEqual({ missing: [], added: [] })
 * ```
 *
 * @param recording the result of `node.recording()` or `parseRecording`
 * @param protocol the node's protocol. The default just subscribes to the recorded inboxes
 * @throws ClusterError `NONDETERMINISTIC` if the protocol uses a Promise or a Node.js timer
 */
export function replayRecording(
  recording: Recording,
  protocol: Protocol = readInboxes(recording),
  options: ReplayOptions = {},
): Replay {
  checkRecording('replayRecording', recording)
  checkArgument('replayRecording', 'protocol', protocol, A_FUNCTION)
  checkOptions('replayRecording', options, { optional: { seed: A_SEED } })
  return replay(withoutIgnoredPackets(recording), protocol, options.seed ?? 1)
}

function replay(recording: Recording, protocol: Protocol, seed: number): Replay {
  const { events, dropped, peers } = recording
  const startMs = dropped === 0 ? 0 : (events[0]?.atMs ?? 0)
  const world = new ReplayWorld(recording, seed, startMs)
  const run = (): void => {
    world.open(configOf(recording))
    const incarnations = [...peerIncarnationsOf(recording)]
    const startPeers = (afterIndex: number): void => {
      while (incarnations[0]?.afterIndex === afterIndex)
        world.startPeer(incarnations.shift() as (typeof incarnations)[number])
    }
    startPeers(-1)
    for (const { pid: peer, link } of peers) {
      const fields = { atMs: startMs, pid: recording.pid }
      if (link !== 'connecting') world.apply({ ...fields, type: 'link', peer, state: link })
    }
    world.run(protocol)
    for (const [index, event] of events.entries()) {
      world.advanceTo(event.atMs)
      world.apply(event)
      startPeers(index)
    }
    world.stop()
  }
  const flows: Flow[] = []
  const observer = { flowOpened: (flow: unknown) => flows.push(flow as Flow), returned: noop }
  withHandlerObserver(observer, () => inVirtualTime(world.time, run))
  // Envelopes to the node itself come from the protocol, so they are compared as sends.
  const isFromPeer = (event: NodeTraceEvent): event is ReceivedEvent =>
    isReceived(event) && event.from !== recording.pid
  const arrivals = compare(events, world.trace, isFromPeer, (event) => {
    const { atMs, from, incarnation } = event
    return `${atMs} ${from} ${incarnation} ${event.msgId} ${messageKey({ ...event, re: 0 })}`
  })
  const missing = [...new Set([...arrivals.missing, ...world.epochs.discarded])]
  const inbox = { missing, added: arrivals.added }
  const sends = compareSends(
    recording,
    withoutOffers(recording, events),
    withoutOffers(recording, world.trace),
  )
  const differences = [inbox.missing, inbox.added, sends.missing, sends.added].flat()
  const ofFlow = differences.some(isFlow) ? flowLimitsOf(recording, world.trace) : []
  const wantsBus = flows.some((flow) => flow.wantsBus)
  const unrecorded = wantsBus && transportOf(recording.bind) === 'nats' ? [BUS_UNRECORDED] : []
  const reasons = [...unrecorded, ...world.epochs.reasons, ...ofFlow, ...world.replies.reasons]
  const same = differences.length === 0 && unrecorded.length === 0
  return { trace: world.trace, same, inbox, sends, reasons }
}

/** Rebuilds the node's config, as far as the recording contains it. */
function configOf(recording: Recording): NodeConfig {
  const { pid, cluster, bind, limits, peers, dropped, events } = recording
  const firstSent = dropped === 0 ? undefined : events.find(isSent)
  const toMember = ({ pid: peer, endpoint, occasional }: Peer): [Pid, Member] => {
    return [peer, { pid: peer, endpoint, bind: endpoint, occasional }]
  }
  return {
    ...limits,
    // Give the replay's first envelope its recorded `msgId`.
    startMsgId: firstSent?.msgId ?? limits.startMsgId,
    pid,
    cluster,
    bind,
    peers: new Map(peers.map(toMember)),
    members: new Map(allPeersIn(recording).map(toMember)),
    insecure: true,
  }
}

/**
 * Returns the sends, without the copies of broadcasts to occasional clients. Some clients, such as
 * a dashboard, do not get those.
 */
function withoutOffers(recording: Recording, events: readonly NodeTraceEvent[]): SentEvent[] {
  const clients = new Set(
    allPeersIn(recording).flatMap((peer) => (peer.occasional ? peer.pid : [])),
  )
  const sent = events.filter(isSent)
  const toMembers = new Set(sent.flatMap(({ to, msgId }) => (clients.has(to) ? [] : msgId)))
  return sent.filter(({ to, msgId }) => !clients.has(to) || !toMembers.has(msgId))
}

/** Compares the sends per receiver, because the order across different peers does not matter. */
function compareSends(
  recording: Recording,
  recorded: readonly SentEvent[],
  replayed: readonly SentEvent[],
): Differences<SentEvent> {
  const receivers = new Set([...recorded, ...replayed].map(({ to }) => to))
  const byReceiver = [...receivers].flatMap((pid) => {
    const isEnvelope = (event: SentEvent): boolean => event.to === pid && !isFlow(event)
    const isPacket = (event: SentEvent): boolean => event.to === pid && isFlow(event)
    return [
      differencesOf(recorded.filter(isEnvelope), replayed.filter(isEnvelope), messageKey),
      compareFlow(recording, pid, recorded.filter(isPacket), replayed.filter(isPacket)),
    ]
  })
  const byTime = (a: SentEvent, b: SentEvent): number => a.atMs - b.atMs
  return {
    missing: byReceiver.flatMap(({ missing }) => missing).toSorted(byTime),
    added: byReceiver.flatMap(({ added }) => added).toSorted(byTime),
  }
}

function compare<T extends NodeTraceEvent>(
  recorded: readonly NodeTraceEvent[],
  replayed: readonly NodeTraceEvent[],
  isKind: (event: NodeTraceEvent) => event is T,
  keyOf: (event: T) => string,
): Differences<T> {
  return differencesOf(recorded.filter(isKind), replayed.filter(isKind), keyOf)
}

function readInboxes(recording: Recording): Protocol {
  return (node) => {
    node.inbox.subscribe()
    for (const name of new Set(recording.events.filter(isReceived).map(userChannelOf))) {
      if (name !== undefined) node.channel(name).inbox.subscribe()
    }
    if (recording.events.some(isFlow)) servicesOf(node)?.channel(FLOW_CHANNEL).inbox.subscribe()
  }
}

function isReceived(event: NodeTraceEvent): event is ReceivedEvent {
  return event.type === 'received'
}

function isSent(event: NodeTraceEvent): event is SentEvent {
  return event.type === 'sent'
}

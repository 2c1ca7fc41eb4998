/**
 * Processes of real nodes for `deliveryScenario`: some share a process and its links, and a pid may
 * have two processes at a time. A log follows every envelope.
 */
import type { Subscription } from 'rxjs'
import { filter, take, timer } from 'rxjs'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import type { Config } from '../../../src/node/config/config.ts'
import type { Envelope } from '../../../src/common/model/envelope.ts'
import { DEFAULT_LIMITS, type Limits } from '../../../src/common/model/limits.ts'
import type { Peer } from '../../../src/common/model/peer.ts'
import type { Pid } from '../../../src/common/model/pid.ts'
import type { Probe } from '../../../src/common/ports/probe.ts'
import type { SimWorld } from '../../../src/testing/simulation/sim-world.ts'
import type { Transport } from '../../../src/common/ports/transport.ts'
import {
  IDEAL_CONDITIONS,
  NetworkConditions,
} from '../../../src/testing/simulation/network/conditions.ts'
import { DeliveryLog } from './delivery-log.ts'
import { RoutedNetwork } from './routed-network.ts'
import { SimProcess } from '../../../src/testing/simulation/cluster/sim-process.ts'
import { environmentOf } from '../../../src/testing/simulation/cluster/run-protocol.ts'
import { openNode } from '../../../src/node/open-node.ts'
import { KEY_BYTES, clamp, keyPairOf } from '../../../src/common/keys/x25519.ts'
import type { KeyPair } from '../../../src/common/ports/keys.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { replyWith } from '../../../src/services/requests/reply-with.ts'
import { request } from '../../../src/services/requests/request.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { simTransport } from '../../../src/testing/simulation/network/sim-transport.ts'

/** Each pid has two addresses that lead to it. */
function addressOf(pid: Pid, alias: number): string {
  return `tcp://node-${pid}:700${alias}`
}

const ALIASES = [0, 1]
/** More than the smallest window, and less than any limit. */
const LAST_BYTES = 5_000
/** More values than some receivers accept. */
const MANY_VALUES = [1, 2, 3, 4, 5, 6, 7, 8]

/** A node of a process, and what its application does. */
interface Member {
  readonly pid: Pid
  readonly node: ClusterNode
  readonly listensAt: string
  readonly pauses: Subscription[]
  isSubscribed: boolean
  isClosed: boolean
}

interface Host {
  readonly process: SimProcess
  readonly members: readonly Member[]
}

/** The keys of a pid: the one that its next process uses, and those that its peers know. */
interface PidKeys {
  own: 0 | 1
  published: readonly (0 | 1)[]
}

/** What a command sends. */
export interface Sending {
  readonly from: Pid
  readonly to: Pid
  readonly count: number
  readonly bytes: number
  readonly ttlMs?: number
}

/** All processes of a run. */
export class Processes {
  readonly network: RoutedNetwork
  readonly conditions = new NetworkConditions(IDEAL_CONDITIONS)
  readonly #world: Pick<SimWorld, 'clock' | 'microtasks' | 'seed'>
  readonly #groups: readonly (readonly Pid[])[]
  readonly #limits: ReadonlyMap<Pid, Limits>
  readonly #report: (problem: string) => void
  readonly #log: DeliveryLog
  /** Undefined in a cluster without keys. */
  readonly #keys: ReadonlyMap<Pid, PidKeys> | undefined
  #hosts: Host[] = []
  #started = 0

  /** @param groups the pids that share a process */
  constructor(
    world: Pick<SimWorld, 'clock' | 'microtasks' | 'seed'>,
    groups: readonly (readonly Pid[])[],
    limits: ReadonlyMap<Pid, Limits>,
    isKeyed: boolean,
    report: (problem: string) => void,
  ) {
    this.#world = world
    this.#groups = groups
    this.#limits = limits
    this.#report = report
    this.#log = new DeliveryLog(
      [...limits.values()].some(({ onRestart }) => onRestart === 'resend'),
      report,
    )
    const keys = groups.flat().map((pid): [Pid, PidKeys] => [pid, { own: 0, published: [0] }])
    this.#keys = isKeyed ? new Map(keys) : undefined
    this.network = new RoutedNetwork(world.clock, this.conditions, seededRandom(world.seed + 7))
  }

  /** Starts a process for the group of a pid, even if there is one. Its addresses lead to it. */
  start(pid: Pid): void {
    const pids = this.#groups.find((group) => group.includes(pid)) ?? []
    const serial = ++this.#started
    const identity = { pid: pids[0] as Pid, restarts: serial, seed: this.#world.seed }
    const process = new SimProcess(this.#world.clock, this.#world.microtasks, identity)
    const transport = simTransport(this.network, process)
    const members = process.runAs(() =>
      pids.map((each) => this.#open(each, process, transport, 8_000 + serial)),
    )
    this.#hosts.push({ process, members })
    for (const { pid: each } of members) for (const alias of ALIASES) this.route(each, alias, -1)
  }

  /** Leads an address of a pid to one of its processes, counted from the oldest. */
  route(pid: Pid, alias: number, index: number): void {
    const members = this.#membersOf(pid)
    const member = members.at(index < 0 ? index : index % members.length)
    if (member !== undefined) this.network.routes.set(addressOf(pid, alias), member.listensAt)
  }

  /** Returns a pid as a peer, with the keys that are published now. */
  peer(pid: Pid, alias: number): Peer {
    const keys = this.#keys?.get(pid)?.published.map((index) => publicKeyOf(pid, index))
    return {
      pid,
      endpoint: addressOf(pid, alias),
      ...(keys === undefined ? {} : { publicKey: keys }),
    }
  }

  /** Chooses the key of the next process of a pid, and those that its peers know from now on. */
  setKeys(pid: Pid, own: 0 | 1, published: readonly (0 | 1)[]): void {
    const keys = this.#keys?.get(pid)
    if (keys !== undefined) Object.assign(keys, { own, published })
  }

  /** Ends the oldest or the newest process of a pid at once. */
  crash(pid: Pid, index = 0): void {
    const host = this.#hostsOf(pid).at(index)
    if (host !== undefined) this.#end(host)
  }

  /** Closes the nodes of the oldest process of a pid, which then ends. */
  close(pid: Pid): void {
    const [host] = this.#hostsOf(pid)
    host?.process.run(() => {
      for (const { node } of host.members) void node.close()
    })
  }

  /** Stops the oldest process of a pid, or lets it run again. */
  stop(pid: Pid, isStopped: boolean): void {
    const [host] = this.#hostsOf(pid)
    if (host === undefined) return
    if (!isStopped) return host.process.resume()
    host.process.pause()
    this.network.processPaused(host.process)
  }

  /** Runs `work` for each running node of a pid. */
  each(pid: Pid, work: (member: Member) => void): void {
    for (const { process, members } of this.#hostsOf(pid)) {
      for (const member of members) {
        if (member.pid === pid && !member.isClosed) process.run(() => work(member))
      }
    }
  }

  send({ from, to, count, bytes, ttlMs }: Sending): void {
    this.each(from, ({ node }) => {
      for (let index = 0; index < count; index++) {
        const msg = new Uint8Array(bytes)
        const envelope = { pid: to, msg, ...(ttlMs === undefined ? {} : { ttlMs }) }
        const choice = index % 4
        if (choice === 0) this.#deliver(node, envelope)
        else if (choice === 1) node.outbox.next({ ...envelope, transfer: [msg.buffer] })
        else if (choice === 2) {
          const values = bytes % 5 === 0 ? MANY_VALUES : msg
          node.outbox.next({ ...envelope, msg: values, headers: { trace: 'a' } })
        } else {
          // A reply that answers no request is an envelope of the inbox.
          node.outbox.next(bytes % 3 === 0 ? { ...envelope, re: 1 } : envelope)
        }
      }
    })
  }

  /** Sends requests; those of the other nodes answer with as many bytes. */
  ask({ from, to, count, bytes }: Sending): void {
    this.each(from, ({ node }) => {
      for (let index = 0; index < count; index++) {
        request(node, { pid: to, msg: { ask: bytes } }, { timeoutMs: 2_000 }).subscribe({
          next: (reply) => this.#log.emitted(node, reply, false),
          error: () => undefined,
        })
      }
    })
  }

  /** Sends requests whose replies come while the inbox is paused, and others wait in it. */
  askPaused(sending: Sending, pausedMs: number): void {
    const { from, to } = sending
    this.each(from, ({ node }) => {
      const pause = node.pause()
      timer(pausedMs).subscribe(() => pause.unsubscribe())
    })
    this.send({ ...sending, from: to, to: from })
    this.ask(sending)
    this.send({ ...sending, from: to, to: from })
  }

  /** Subscribes the inboxes of a pid, if they are not subscribed yet. */
  subscribe(pid: Pid): void {
    this.each(pid, (member) => {
      if (member.isSubscribed) return
      member.isSubscribed = true
      const { node } = member
      node.inbox.subscribe((envelope) => this.#log.emitted(node, envelope, true))
      node.inbox
        .pipe(
          filter(isQuestion),
          replyWith(node, ({ msg }) => [new Uint8Array(msg.ask)]),
        )
        .subscribe()
    })
  }

  /** Ends the faults of the network, and lets every process do what it has missed. */
  heal(): void {
    this.conditions.heal()
    this.network.conditionsChanged()
    for (const host of this.#hosts) host.process.resume()
  }

  /** Leaves one process for each pid, which all others know, and whose inbox is read. */
  reunite(): void {
    for (const [pid = 0] of this.#groups) {
      const running = this.#hostsOf(pid).filter(({ members }) =>
        members.every(({ node }) => !node.isClosing),
      )
      for (const host of running.slice(0, -1)) this.#end(host)
      if (running.length === 0) this.start(pid)
    }
    const pids = this.#groups.flat()
    for (const pid of pids) this.setKeys(pid, 0, [0, 1])
    for (const pid of pids) {
      const index = this.#membersOf(pid).findIndex(({ node }) => !node.isClosing)
      for (const alias of ALIASES) this.route(pid, alias, index)
      this.subscribe(pid)
      this.each(pid, ({ node, pauses }) => {
        for (const pause of pauses.splice(0)) pause.unsubscribe()
        if (node.isClosing) return
        for (const other of pids) if (other !== pid) node.addPeer(this.peer(other, 0))
      })
    }
  }

  /** Sends replies past a paused inbox, and then what needs the whole window, between all nodes. */
  sendLast(): void {
    const pids = this.#groups.flat()
    const pairs = pids.flatMap((from) => pids.flatMap((to) => (from === to ? [] : [{ from, to }])))
    for (const pair of pairs) this.askPaused({ ...pair, count: 2, bytes: 100 }, 1_000)
    this.#world.clock.at(this.#world.clock.nowMs + 2_000, () => {
      for (const pair of pairs) this.send({ ...pair, count: 2, bytes: LAST_BYTES })
    })
  }

  /** Checks, some time after `heal`, that nothing is stuck or lost. */
  checkQuiet(): void {
    for (const { members } of this.#hosts) {
      for (const { pid, node } of members) {
        const { inFlight, peers } = node.stats()
        if (inFlight > 0) {
          const stuck = [...peers].filter(([, peer]) => peer.inFlight > 0)
          const texts = stuck.map(([to, peer]) => `${peer.queued}+${peer.unacknowledged} to ${to}`)
          this.#report(`node ${pid} is stuck: ${texts.join(', ')}`)
        } else this.#log.checkSettled(node.incarnation)
        this.#log.checkEmitted(node.incarnation)
      }
    }
  }

  #open(pid: Pid, process: SimProcess, transport: Transport, port: number): Member {
    const listensAt = `tcp://node-${pid}:${port}`
    const peers = this.#groups.flat().map((other) => ({ ...this.peer(other, 0), bind: listensAt }))
    const key = this.#keys?.get(pid)?.own
    const own = peers.find((peer) => peer.pid === pid)
    if (own !== undefined && key !== undefined) own.publicKey = [publicKeyOf(pid, key)]
    const secretKey = key === undefined ? undefined : formatKey(pairOf(pid, key).secretKey)
    const config: Config = {
      ...(this.#limits.get(pid) ?? DEFAULT_LIMITS),
      cluster: 'delivery',
      insecure: true,
      members: new Map(peers.map((peer) => [peer.pid, peer])),
    }
    const environment = environmentOf(process)
    const log = this.#log
    const probe: Probe = {
      sent: (to, { msgId }) => log.sent(node.incarnation, to, msgId),
      dead: (to, msgId, _reason, outcome) => log.settled(node.incarnation, to, msgId, outcome),
      received: (envelope) => log.taken(node, envelope),
      event: ({ type }) => {
        if (type === 'closed') this.#closed(member)
      },
    }
    const node = openNode(config, pid, { environment, transport, probe, secretKey })
    const member = { pid, node, listensAt, pauses: [], isSubscribed: false, isClosed: false }
    return member
  }

  #closed(member: Member): void {
    member.isClosed = true
    this.#log.checkSettled(member.node.incarnation)
    const host = this.#hosts.find(({ members }) => members.includes(member))
    if (host?.members.every(({ isClosed }) => isClosed) !== true) return
    // After the current event, in which the node still works.
    this.#world.clock.at(this.#world.clock.nowMs, () => this.#end(host))
  }

  #end(host: Host): void {
    this.#hosts = this.#hosts.filter((other) => other !== host)
    host.process.die()
    this.network.processDied(host.process)
  }

  #deliver(node: ClusterNode, envelope: { readonly pid: Pid; readonly msg: unknown }): void {
    node
      .deliver(envelope)
      .pipe(take(1))
      .subscribe({
        next: ({ pid, msgId }) => this.#log.settled(node.incarnation, pid, msgId, 'delivered'),
        error: () => undefined,
      })
  }

  #hostsOf(pid: Pid): readonly Host[] {
    return this.#hosts.filter(({ members }) => members.some((member) => member.pid === pid))
  }

  #membersOf(pid: Pid): readonly Member[] {
    return this.#hosts.flatMap(({ members }) => members.filter((member) => member.pid === pid))
  }
}

function isQuestion(envelope: Envelope): envelope is Envelope<{ readonly ask: number }> {
  const { msg } = envelope
  return typeof msg === 'object' && msg !== null && 'ask' in msg
}

const PAIRS = new Map<string, KeyPair>()

/** Returns one of the two pairs of a pid: the same in every run. */
function pairOf(pid: Pid, index: number): KeyPair {
  const name = `${pid} ${index}`
  let pair = PAIRS.get(name)
  if (pair === undefined) {
    pair = keyPairOf(clamp(new Uint8Array(KEY_BYTES).fill(16 * pid + index + 1)))
    PAIRS.set(name, pair)
  }
  return pair
}

function publicKeyOf(pid: Pid, index: number): string {
  return formatKey(pairOf(pid, index).publicKey)
}

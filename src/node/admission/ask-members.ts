/** Requests the cluster's member list from another node. */
import { Observable, catchError, concatMap, defer, map, of, reduce, scheduled } from 'rxjs'
import { interval, skip, throwError } from 'rxjs'
import type { ConnectionSecurity, KeyRefusal } from '../../common/ports/connection-security.ts'
import type { Environment } from '../../common/ports/environment.ts'
import type { Connection, Frame, Transport } from '../../common/ports/transport.ts'
import type { Incarnation } from '../../common/model/envelope.ts'
import type { NodeConfig } from '../config/config.ts'
import type { Peer, Peers } from '../../common/model/peer.ts'
import type { WireMember } from '../protocol/wire/frames.ts'
import { type AskingEvent, createAsking, stepAsking } from '../protocol/ask.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { MalformedFrame } from '../../common/codec/bytes/frame-bytes.ts'
import { PeerChoice, listensAt, mayDial, seedProblems } from '../config/check-peers.ts'
import { decodeFrame } from '../protocol/wire/decode-frame.ts'
import { frozenMap } from '../../common/base/frozen-map.ts'
import { formatKey } from '../../common/keys/key-text.ts'
import { invalidArgument } from '../../common/model/check-arguments.ts'
import { connectOptionsOf } from '../transport-options.ts'
import type { Pid } from '../../common/model/pid.ts'
import { publicKeysOf } from '../../common/keys/peer-keys.ts'
import type { NodeKeys } from '../../common/ports/keys.ts'
import { keysFor } from '../protocol/link/listener-key.ts'
import type { SpareConnection } from '../links/borrowed-connection.ts'
import { LinkConnection } from '../links/link-connection.ts'
import type { LinkDriver } from '../links/link-driver.ts'
import { LinkPool } from '../links/link-pool.ts'
import { systemError } from '../../common/base/system-error.ts'
import { provesPids } from '../../common/model/endpoint.ts'

/**
 * How long a request waits for its answer. It is counted in one-second timer ticks, so that a
 * blocked local event loop does not cause a timeout.
 */
const TIMEOUT_SECONDS = 5

/**
 * How many members to validate per task. Validating thousands, with several keys each, would block
 * for half a second.
 */
const SLICE = 128

/** The address of a node whose pid need not be known. Any `Peer` can be used as a seed. */
export type Seed = Pick<Peer, 'endpoint' | 'publicKey'>

/** The answer to a member list request. */
export interface Answer {
  /** The answering node first, then its peers. */
  readonly members: readonly WireMember[]
  /**
   * The answering node's incarnation; undefined without ZeroMQ keys, or if the request used an
   * existing link.
   */
  readonly incarnation: Incarnation | undefined
  readonly profile: string | undefined
  /**
   * Runs `addPeer`, and lets the new link take over this request's connection. It must be called
   * synchronously, while the answer is being emitted.
   */
  withConnection<T>(addPeer: () => T): T
}

/** What a `joinCluster` node sends about itself with a member list request. */
export interface Greeting {
  /** The node's current listening address. */
  readonly endpoint: string
  readonly profile: string
}

/** The dependencies of a member list request. */
export interface MemberRequestParts {
  readonly config: NodeConfig
  readonly environment: Environment
  readonly transport: Transport
  readonly incarnation: Incarnation
  readonly peers: () => Peers
  readonly greeting?: Greeting
  /** An existing link whose connection to use, instead of dialing. */
  readonly link?: LinkDriver | undefined
}

/**
 * Requests the member list from `seed` at each subscription, emits it, and completes. A node that
 * asks itself gets an empty map.
 *
 * @returns an observable that may fail with `NOT_ADMITTED` or `NO_ANSWER`
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function askMembers(parts: MemberRequestParts, seed: Seed): Observable<Peers> {
  const { config } = parts
  // Skip this node's own address, so that all nodes, including the seeds, can use the same list of
  // seeds.
  if (typeof seed?.endpoint === 'string' && listensAt(seed.endpoint, config)) {
    return of(frozenMap<Pid, Peer>([]))
  }
  const problems = seedProblems(seed, config)
  if (problems.length > 0) throw invalidArgument('askMembers', problems)
  return defer(() => askWithEachKey(parts, seed, securitiesOf(config, seed))).pipe(
    concatMap(({ members }) => peersOf(parts, members)),
  )
}

/**
 * Requests the member list from a node that admits non-members. The cluster's shared key pair
 * suffices there, so this node's own pair is not tried. The answer is not validated.
 *
 * @returns an observable that may fail with `NOT_ADMITTED` or `NO_ANSWER`
 */
export function askAsStranger(parts: MemberRequestParts, endpoint: string): Observable<Answer> {
  if (!mayDial(endpoint, parts.config)) {
    const problem = `node ${parts.config.pid} does not connect to ${endpoint}: it is not local, and this node has no secret`
    return throwError(() => new ClusterError('NO_ANSWER', problem))
  }
  const { keys } = parts.config
  if (parts.link !== undefined) return askOnce(parts, { endpoint }, undefined)
  return askWithEachKey(
    parts,
    { endpoint },
    keys === undefined ? [undefined] : derived(keys, 'listenerPair'),
  )
}

/**
 * Returns the key combinations to try, in order. With a key per node, these are the keys listed for
 * the seed. With a cluster secret, this node's own pair comes first, in case it is already a peer,
 * and then the pair that all nodes share.
 */
function securitiesOf(
  { keys }: NodeConfig,
  seed: Seed,
): readonly (ConnectionSecurity | undefined)[] {
  if (keys === undefined) return [undefined]
  if (keys.isDerived) return [...derived(keys, 'pair'), ...derived(keys, 'listenerPair')]
  return publicKeysOf(seed as Peer).map((serverKey) => ({ keys: keys.pair, serverKey }))
}

/** Returns the connection keys for each cluster secret that the listener may be using. */
function derived(keys: NodeKeys, pair: 'pair' | 'listenerPair'): readonly ConnectionSecurity[] {
  return [keys, ...(keys.accepted ?? [])].map((one) => ({
    keys: one[pair],
    serverKey: one.listenerPair.publicKey,
    isDerived: true,
  }))
}

/** Sends the request, and retries with the next keys whenever the keys are refused. */
function askWithEachKey(
  parts: MemberRequestParts,
  seed: Seed,
  [security, ...others]: readonly (ConnectionSecurity | undefined)[],
): Observable<Answer> {
  return askOnce(parts, seed, security).pipe(
    catchError((error: ClusterError) => {
      const { code } = (error.cause ?? {}) as Partial<KeyRefusal>
      const isKeyRefused = code === 'EACCES' || code === 'EPIPE'
      // With a cluster secret, `EACCES` means that the server key was right and our pair was
      // refused, so retry only with the same server key.
      const isOfListener = (other: ConnectionSecurity | undefined): boolean =>
        other?.serverKey === security?.serverKey
      const next = code === 'EACCES' && security?.isDerived ? others.filter(isOfListener) : others
      if (isKeyRefused && next.length > 0) return askWithEachKey(parts, seed, next)
      return throwError(() => error)
    }),
  )
}

function askOnce(
  { config, environment, transport, incarnation, greeting, link }: MemberRequestParts,
  { endpoint, pid: to }: Seed & { readonly pid?: Pid },
  security: ConnectionSecurity | undefined,
): Observable<Answer> {
  return new Observable((subscriber) => {
    const { cluster, pid } = config
    const keys = config.keys && keysFor(config.keys, security?.serverKey)
    const own = { cluster, pid, incarnation, keys, listenerKey: security?.serverKey }
    const self = greeting ?? { endpoint: config.members.get(pid)?.endpoint ?? '' }
    let asking = createAsking({ ...own, ...self, isOnLink: link !== undefined })
    let spare: SpareConnection | undefined
    const withConnection = <T>(addPeer: () => T): T =>
      spare === undefined ? addPeer() : LinkPool.of(transport).withSpare(spare, addPeer)
    let listener: Incarnation | undefined
    const fail = (code: 'NOT_ADMITTED' | 'NO_ANSWER', reason: string, cause?: unknown): void => {
      const message = `node ${pid} could not get the member list from ${endpoint}: ${reason}`
      subscriber.error(new ClusterError(code, message, { cause }))
    }
    const step = (event: AskingEvent): void => {
      const { monotonicMs, random } = environment
      const [next, effects] = stepAsking(asking, event, { nowMs: monotonicMs(), random })
      asking = next
      if (event.type === 'frame' && event.frame.type === 'challenge')
        listener = event.frame.incarnation
      for (const effect of effects) {
        if (effect.type === 'send') connection.send(effect.frame)
        else if (effect.type === 'refused') fail('NOT_ADMITTED', effect.detail)
        else {
          const { members, profile } = effect
          subscriber.next({ members, incarnation: listener, profile, withConnection })
          subscriber.complete()
        }
      }
    }
    const onFrame = (frame: Frame): void => {
      if (subscriber.closed) return
      try {
        step({ type: 'frame', frame: decodeFrame(frame, 'listener') })
      } catch (error) {
        if (!(error instanceof MalformedFrame)) throw error
        const reason = `it sent an invalid frame: ${error.message}`
        fail('NO_ANSWER', reason, systemError('EBADMSG', reason))
      }
    }
    const dial = (): Connection => {
      let wasAccepted = false
      const dialled = new LinkConnection({
        progressed: () => (wasAccepted = true),
        opened: () => {
          wasAccepted = true
          step({ type: 'opened' })
        },
        frame: onFrame,
        closed: (reason, error = wasAccepted ? undefined : systemError('ECONNREFUSED', reason)) =>
          fail(error?.code === 'EACCES' ? 'NOT_ADMITTED' : 'NO_ANSWER', reason, error),
      })
      spare = { endpoint, connection: dialled, serverKey: security?.serverKey, isTaken: false }
      dialled.dial(transport, endpoint, {
        ...connectOptionsOf(config),
        to,
        ...(security && { security }),
      })
      return {
        send: (frame) => dialled.send(frame),
        close: (ms) => spare?.isTaken || dialled.detach(ms),
      }
    }
    const connection = link?.lend({ frame: onFrame }) ?? dial()
    if (link !== undefined) step({ type: 'opened' })
    subscriber.add(() => connection.close(0))
    subscriber.add(
      interval(1_000, environment.scheduler)
        .pipe(skip(TIMEOUT_SECONDS - 1))
        .subscribe(() => fail('NO_ANSWER', `no answer within ${TIMEOUT_SECONDS} s`)),
    )
  })
}

/**
 * Validates a member list, and emits the usable members as peers. With a key per node, the list
 * cannot change a known peer's key, or assign its address or key to another pid. That would evict
 * the peer, and the next answer could give its pid another key.
 */
function peersOf(parts: MemberRequestParts, members: readonly WireMember[]): Observable<Peers> {
  const { config, environment, peers } = parts
  const present = peers()
  const isListed = config.keys?.isDerived === false
  const toPeer = ({ pid, endpoint, publicKeys }: WireMember): Peer => {
    const known = present.get(pid)?.publicKey
    const publicKey = isListed ? (known ?? textOf(publicKeys)) : undefined
    return { pid, endpoint, publicKey }
  }
  const slices = Array.from({ length: Math.ceil(members.length / SLICE) }, (_, index) =>
    members.slice(index * SLICE, (index + 1) * SLICE),
  )
  return scheduled(slices, environment.scheduler).pipe(
    reduce(
      (choice, slice) => choice.add(slice.map(toPeer)),
      new PeerChoice(config, isListed || provesPids(config.bind) ? present.values() : []),
    ),
    map((choice) => choice.toPeers()),
  )
}

/** Returns one key as text, and several as a list. */
function textOf(publicKeys: readonly Uint8Array[]): string | readonly string[] {
  const texts = publicKeys.map(formatKey)
  return texts.length === 1 ? (texts[0] as string) : texts
}

/** Opens a node that finds the members on the bus of its transport, and joins them. */
import { BehaviorSubject, type Observable, catchError, concatMap, defer, first } from 'rxjs'
import { interval, map, noop, throwError } from 'rxjs'
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import { ClusterError, isClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Transport } from '../../../common/ports/transport.ts'
import { systemEnvironment } from '../../../common/runtime/system.ts'
import { checkTransport } from '../../../node/check-transport.ts'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import type { NodeConfig } from '../../../node/config/config.ts'
import { decodeConfig } from '../../../node/config/decode-config.ts'
import { nodeConfig } from '../../../node/config/node-config.ts'
import { internalsOf } from '../../../node/node-internals.ts'
import { openConfigured } from '../../../node/open-configured.ts'
import { PING_MS } from '../../../services/flow/tuning.ts'
import type { JoinSettings } from '../join-options.ts'
import { SINCE_MEMBER_MS, SINCE_START_MS } from '../phase.ts'
import { isClient, randomPid } from '../pids.ts'
import { BusRoster } from './bus-roster.ts'
import { endpointOf } from './notes.ts'

/** How often a joining node checks its progress: too short for anyone to notice. */
const POLL_MS = 20
/** One draw in a million is taken among 1,000 members, so more would only hide another fault. */
const DRAWS_MAX = 4

/** All that a member on a bus needs besides its transport. */
export interface BusPlan {
  readonly settings: JoinSettings
  readonly isClient: boolean
  readonly hostName: string
}

/** Returns the config of a member. @throws as `decodeConfig` and `nodeConfig` do */
export function busConfig({ cluster, nats, shared }: JoinSettings, pid: Pid = 0): NodeConfig {
  const { transport: _, environment: __, ...overrides } = shared
  return nodeConfig(decodeConfig({ cluster, nats, endpoint: endpointOf(pid) }), pid, overrides)
}

/** Emits the node once it has joined. If its random pid is running already, it draws another. */
export function joinBus(plan: BusPlan, transport: Transport, draw = 1): Observable<ClusterNode> {
  return defer(() => open(plan, transport)).pipe(
    catchError((error: unknown) => {
      const mayDraw = plan.settings.pid === undefined && draw < DRAWS_MAX
      if (!mayDraw || !isClusterError(error, 'ADDRESS_IN_USE')) throw error
      return joinBus(plan, transport, draw + 1)
    }),
  )
}

function open(plan: BusPlan, transport: Transport): Observable<ClusterNode> {
  const { settings } = plan
  const { environment = systemEnvironment } = settings.shared
  const { cluster, pid = randomPid(environment.random, plan.isClient) } = settings
  const bus = transport.bus?.({ cluster, pid })
  if (!bus) throw invalidArgument('joinCluster', ['transport: expected natsTransport with nats'])
  const config = busConfig(settings, pid)
  checkTransport(config, transport)
  const members = new BusRoster(bus, pid, environment, plan.hostName)
  const onAsker = (): string => 'its members use joinCluster'
  const node = openConfigured(config, environment, transport, {
    joining: {
      busRoster: members,
      greeter: () => ({ endpoint: config.bind, onAsker, profileFor: () => '' }),
      onCall: noop,
      isExpected: () => true,
      hasChosenPid: settings.pid === undefined,
      hasOtherPorts: false,
    },
  })
  return node.bound().pipe(
    concatMap(() => {
      members.start(node, settings.graceMs)
      return interval(POLL_MS, environment.scheduler)
    }),
    first((polls) => hasJoined(node, members, settings, polls * POLL_MS)),
    map(() => {
      members.hasJoined = true
      const [internals, { hosts }] = [internalsOf(node), members]
      const unreached = new BehaviorSubject<readonly string[]>([])
      internals.instance = { hosts, missing: () => [], lookUp: () => undefined, unreached }
      node.closed.subscribe(() => (internals.instance = undefined))
      return node
    }),
    catchError((error: unknown) => {
      void node.close()
      return node.closed.pipe(concatMap(() => throwError(() => error)))
    }),
  )
}

/** @throws ClusterError `NOT_READY`; `NO_ANSWER` for a command that finds nobody */
function hasJoined(
  node: ClusterNode,
  { hasMetCluster, reception: { listenedMs, outage } }: BusRoster,
  { cluster, minPeers = 0 }: JoinSettings,
  waitedMs: number,
): boolean {
  const [{ pid }, { hasCalled, errors }] = [node, internalsOf(node)]
  const links = [...node.links.value].filter(([, one]) => !one.occasional && one.state !== 'down')
  const connected = links.filter(([peer, { state }]) => state === 'up' && hasCalled(peer)).length
  // Within one interval, every running member sends a heartbeat.
  const isListed = outage === undefined && (hasMetCluster || listenedMs >= PING_MS)
  if (isListed && links.length === 0 && isClient(pid))
    throw new ClusterError('NO_ANSWER', `no member of "${cluster}" answers on NATS`)
  const isLinked = connected === links.length || listenedMs >= SINCE_MEMBER_MS.links
  if (isListed && isLinked && connected >= minPeers) return true
  const obstacle = isListed
    ? `too few peers are connected (${connected} of ${minPeers || links.length})`
    : `${outage ?? 'NATS is slow'}: check the server, and the permissions of the user`
  if (waitedMs >= SINCE_START_MS[isClient(pid) ? 'clientTimeout' : 'timeout'])
    throw new ClusterError('NOT_READY', `node ${pid} could not join "${cluster}": ${obstacle}`)
  if (waitedMs >= SINCE_START_MS.warning && (isListed || outage !== undefined))
    errors.warnOnce('joining', `node ${pid} is waiting to join "${cluster}": ${obstacle}`)
  return false
}

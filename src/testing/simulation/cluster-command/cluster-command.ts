/** The marble command `cluster`: runs real nodes in virtual time, and draws what each one sees. */
import { escapeText } from '../../../common/base/escape-text.ts'
import { marbleProblem } from '../../marbles/marble-test.ts'
import type { MarbleLane, MarblePart, MarbleTest } from '../../marbles/marble-test.ts'
import type { Protocol } from '../world.ts'
import { USAGE, parseClusterCall, parseLaneName } from './cluster-call.ts'
import { renderNotation, type MarbleNotation } from '../../marbles/notation.ts'
import { BROADCAST, type Pid } from '../../../common/model/pid.ts'
import { LaneRecorder } from './lane-recorder.ts'
import type { OutgoingEnvelope } from '../../../common/model/envelope.ts'
import { SimWorld } from '../sim-world.ts'
import type { MarbleRunner } from '../../marbles/command.ts'
import { inVirtualTime } from '../time/in-virtual-time.ts'
import { withHandlerObserver } from '../../../common/ports/handler-observer.ts'
import { checkFault } from '../faults/check-fault.ts'
import { parseNodeAction } from './node-actions.ts'
import { withCurrentWords } from './stored-words.ts'
import { parseFault } from '../faults/fault-syntax.ts'
import { valueOf } from '../../marbles/values.ts'

/**
 * Returns the marble command `cluster`, which simulates a cluster.
 *
 * ```
 * # an envelope that is sent during a partition arrives after it heals
 * cluster 2 tick=10ms
 * network --p 500ms h----
 * outbox1 -a-b
 * p = partition 1|2
 * h = heal
 * ----
 * inbox1  ---- 500ms ------
 * inbox2  -a-- 500ms b-----
 * ```
 *
 * Above the `----` line, a letter on the `network` lane stands for a fault. On an `outboxN` lane it
 * stands for an envelope, and a letter without a definition is broadcast as is. On `commandN`, a
 * letter is a JSON value for the protocol, or a node action: `add 3`, `remove 3`, `pause inbox`,
 * `resume inbox`, `close`. The lanes of a channel are `outbox1.jobs` and `inbox2.jobs`, and the
 * action to pause it is `pause inbox.jobs`.
 *
 * Below the line are the lanes that `show=` selects, for each node. A message keeps its letter from
 * outbox to inbox.
 *
 * @param protocols the protocols that `protocol=` can select, by name
 */
export function clusterCommand(
  // oxlint-disable-next-line typescript/no-explicit-any
  protocols: Readonly<Record<string, Protocol<any>>> = {},
): MarbleRunner {
  return { name: 'cluster', usage: USAGE, run: (test) => runClusterTest(test, protocols) }
}

function runClusterTest(
  written: MarbleTest,
  protocols: Readonly<Record<string, Protocol<unknown>>>,
): MarblePart {
  const test = withCurrentWords(written)
  const call = parseClusterCall(test.call, Object.keys(protocols))
  const { seed, pids, tickMs, connected, limits } = call
  const recorder = new LaneRecorder(call)
  const protocol = protocols[call.protocol ?? '']
  const listen: Protocol = (node) => {
    for (const { pid = node.pid, channel } of call.lanes) {
      if (pid === node.pid && channel !== undefined) node.channel(channel).inbox.subscribe()
    }
    // Subscribe to the inbox even without a protocol, or envelopes would wait in it.
    return node.inbox.subscribe()
  }
  const world = new SimWorld({
    seed,
    peers: pids,
    connected,
    limits: { startMsgId: 1, ...limits },
    frameMs: tickMs,
    // Always pass `commands`, regardless of how many parameters the protocol declares.
    protocol: protocol ? (node, local, commands) => protocol(node, local, commands) : listen,
  })
  for (const { kind, pid } of call.lanes) {
    if (kind === 'output' && protocol === undefined) world.hints.lacksProtocol()
    if (kind === 'dead')
      for (const one of pid === undefined ? pids : [pid]) world.hints.watchesDead(one)
  }
  const frames = Math.max(...test.given.lanes.map(({ drawing }) => drawing.frames), 1)
  let fromMs = 0
  const run = (): void => {
    world.network.tap = (...sent) => recorder.frameSent(world.nowMs, ...sent)
    const subscription = world.trace.subscribe((event) => recorder.record(event))
    world.start(() => {
      fromMs = world.nowMs
      recorder.reset()
    })
    for (const action of actionsOf(test, pids, { world, recorder })) {
      world.schedule(fromMs + action.frame * tickMs, action.work)
    }
    // Pass the original test, because `REWRITTEN` knows it by its identity.
    world.onRunaway = () => recorder.failEarly(written, fromMs, frames, world.nowMs)
    world.run(frames * tickMs)
    subscription.unsubscribe()
    world.network.tap = undefined
    world.end()
  }
  try {
    withHandlerObserver(world.runStats, () => inVirtualTime(world.time, run))
  } catch (error) {
    if (world.warning === undefined) throw error
    // Replace the advice on `strict`, which a marble test cannot set.
    const { name, problem, remedy } = world.warning
    const wayOut = world.runStats.mistakes.has(name) ? '. If you mean it, throw a plain Error' : ''
    throw marbleProblem(`${name}: ${problem}. ${remedy}${wayOut}`)
  }
  world.warn(`in the marble test "${escapeText(test.title)}", `)
  return recorder.toPart(test, fromMs, frames)
}

interface TestRun {
  readonly world: SimWorld
  readonly recorder: LaneRecorder
}

interface TimedAction {
  readonly frame: number
  readonly work: () => void
}

/**
 * Returns the actions drawn in the test's input lanes. Within one frame, faults come first, then
 * commands, then envelopes.
 */
function actionsOf(
  test: MarbleTest,
  pids: readonly Pid[],
  testRun: TestRun,
): readonly TimedAction[] {
  const of = (name: string): readonly MarbleLane[] =>
    test.given.lanes.filter((lane) => parseLaneName(lane.name).kind === name)
  const unknownLanes = test.given.lanes.filter(
    ({ name }) => name !== 'network' && !pids.some((pid) => isLaneOfNode(name, pid)),
  )
  if (unknownLanes.length > 0) {
    throw marbleProblem(
      `unknown lane "${unknownLanes.map(({ name }) => name).join('", "')}": write ${USAGE}`,
    )
  }
  const definitions = new Map(test.given.definitions.map(({ letter, value }) => [letter, value]))
  const lanes = [...of('network'), ...of('command'), ...of('outbox')]
  return lanes.flatMap(({ name, drawing }) => {
    const { kind, pid = 0, channel } = parseLaneName(name)
    return drawing.marks.map((mark): TimedAction => {
      if (mark.kind !== 'next') throw marbleProblem(`the lane "${name}" may contain letters only`)
      const { letter, frame } = mark
      const notation = definitions.get(letter)
      return { frame, work: parseAction({ kind, pid, channel, letter, notation }, testRun) }
    })
  })
}

/** One letter in an input lane, with the kind, pid and channel from the lane's name. */
interface InputMark {
  readonly kind: string
  readonly pid: Pid
  readonly channel: string | undefined
  readonly letter: string
  readonly notation: MarbleNotation | undefined
}

/** Parses the action that a letter stands for, so that errors are thrown before any action runs. */
function parseAction(
  { kind, pid, channel, letter, notation }: InputMark,
  testRun: TestRun,
): () => void {
  const { world, recorder } = testRun
  if (kind === 'outbox') {
    const value = notation === undefined ? undefined : valueOf(letter, notation)
    const envelope = (value ?? { pid: BROADCAST, msg: letter }) as OutgoingEnvelope
    return () => {
      recorder.envelopes.sendingLetter = letter
      world.as(pid, (node) =>
        (channel === undefined ? node : node.channel(channel)).outbox.next(envelope),
      )
      recorder.envelopes.sendingLetter = undefined
    }
  }
  if (notation === undefined)
    throw marbleProblem(`"${letter}" is not defined: write "${letter} = …" above the line`)
  if (kind === 'network') {
    const text = renderNotation(notation)
    const faults = text.split(';').flatMap(parseFault)
    for (const fault of faults) checkFault(fault, world.pids, `${letter} = `)
    return () => faults.forEach((fault) => world.inject(fault))
  }
  if (notation.kind === 'literal') {
    const action = parseNodeAction(notation.text)
    return () => world.as(pid, (node) => action(node))
  }
  const value = valueOf(letter, notation)
  return () => world.as(pid, () => world.inputs.command(pid, value))
}

function isLaneOfNode(name: string, pid: Pid): boolean {
  return name.split('.')[0] === `outbox${pid}` || name === `command${pid}`
}

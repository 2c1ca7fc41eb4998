/** Runs a marble test on RxJS's TestScheduler, and returns its output as marbles. */
import { isError } from '../../common/base/built-ins.ts'
import type { Observable } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { RESULT_LANES, createContext } from './context.ts'
import type { TrackedContext, SubscriptionLog } from './context.ts'
import type { MarbleDrawing, MarbleMark } from './drawing.ts'
import { type Labels, assignLabels, assignTwice } from './labels.ts'
import { type NotificationLog, recordNotifications } from './record-notifications.ts'
import { MarbleTestError, marbleProblem } from './marble-test.ts'
import type {
  MarbleDefinition,
  MarbleFailure,
  MarbleLane,
  MarblePart,
  LocatedMarbleTest,
  MarbleTest,
} from './marble-test.ts'
import { ignoringSpareTurn } from './spare-turns.ts'
import { errorTextOf } from './values.ts'
import type { MarbleRunner, MarbleCommand } from './command.ts'

/** The frame at which a test ends, unless its lanes are longer. This stops endless timers. */
const LAST_FRAME = 100_000

/** Lanes that a command's mailbox stays subscribed to, so they are exempt from the leak check. */
const MAILBOX_LANES = new Set(['peers', 'links', 'receipts'])

interface NamedLog {
  readonly name: string
  readonly log: NotificationLog
}

/**
 * Runs a marble test.
 *
 * @param located the marble test and its position, for error messages
 * @param commands the known commands
 * @returns the actual output, as the part below `----`
 * @throws MarbleTestError if the command is unknown, fails, or does not use all lanes and arguments
 */
export function runMarbleTest(
  { test, range }: LocatedMarbleTest,
  commands: readonly (MarbleCommand | MarbleRunner)[],
): MarblePart {
  try {
    return outputOf(test, commands)
  } catch (error) {
    if (error instanceof MarbleTestError) throw error
    const problem = isError(error) ? error.message : String(error)
    throw new MarbleTestError(range.path, range.firstLine, problem, error)
  }
}

function outputOf(
  test: MarbleTest,
  commands: readonly (MarbleCommand | MarbleRunner)[],
): MarblePart {
  const command = commands.find(({ name }) => name === test.call.name)
  if (command === undefined) {
    const names = commands.map(({ name }) => name).join(', ')
    throw marbleProblem(`there is no command "${test.call.name}"; write one of ${names}`)
  }
  return 'run' in command ? command.run(test) : runOnTestScheduler(test, command)
}

function runOnTestScheduler(test: MarbleTest, command: MarbleCommand): MarblePart {
  const scheduler = new TestScheduler(() => undefined)
  const schedule = scheduler.schedule.bind(scheduler)
  scheduler.schedule = (work, ...args) => schedule(ignoringSpareTurn(work), ...args)
  let context: TrackedContext | undefined
  let logs: readonly NamedLog[] = []
  scheduler.run(() => {
    scheduler.maxFrames = lastFrameOf(test)
    context = createContext(test, scheduler)
    const { result, lanes = {} } = command.build(context)
    // Subscribe to the extra lanes first, because subscribing to the result at frame 0 may make
    // them emit at once.
    const sideLogs = Object.entries(lanes).map(([name, lane]: [string, Observable<unknown>]) => ({
      name,
      log: recordNotifications(scheduler, lane, 0, Infinity),
    }))
    const resultLogs = subscriptionWindows(test).map(({ name, from, until }) => ({
      name,
      log: recordNotifications(scheduler, result, from, until),
    }))
    logs = [...resultLogs, ...sideLogs]
  })
  if (context === undefined) throw marbleProblem('the marble test did not run')
  const unused = context.unused()
  if (unused.length > 0) {
    const problem = `the command does not use "${unused.join('", "')}"`
    throw marbleProblem(`${problem}; usage: ${command.usage}`)
  }
  checkUnsubscribed(context, logs)
  const usedContext = context
  return assignTwice(test.expected.definitions, (previous) => {
    return buildOutput(test, usedContext, logs, previous)
  })
}

/**
 * Returns the frame at which to stop a test. An input after `LAST_FRAME` gets another `LAST_FRAME`
 * frames for its effects. For expected lanes, only the last mark matters, because their length is
 * derived from the other lanes.
 */
function lastFrameOf({ given, expected }: MarbleTest): number {
  const inputFrame = Math.max(...given.lanes.map(({ drawing }) => drawing.marks.at(-1)?.frame ?? 0))
  return Math.max(
    LAST_FRAME + (inputFrame > LAST_FRAME ? inputFrame : 0),
    ...given.lanes.map(({ drawing }) => drawing.frames - 1),
    ...expected.lanes.map(({ drawing }) => drawing.marks.at(-1)?.frame ?? 0),
  )
}

/** Checks that no source stays subscribed once every result has ended. */
function checkUnsubscribed(context: TrackedContext, logs: readonly NamedLog[]): void {
  const resultLogs = logs.filter(({ name }) => Object.values(RESULT_LANES).includes(name))
  if (!resultLogs.every(({ log }) => log.until !== Infinity || hasEnded(log))) return
  for (const [name, subscriptions] of context.subscriptions) {
    if (MAILBOX_LANES.has(name)) continue
    if (subscriptions.some((subscription) => subscription.unsubscribedFrame === Infinity)) {
      throw marbleProblem(
        `every result has ended, but the lane "${name}" still has a subscriber: ` +
          'the code under test must unsubscribe from it',
      )
    }
  }
}

function subscriptionWindows(
  test: MarbleTest,
): readonly { name: string; from: number; until: number }[] {
  const windows = Object.entries(RESULT_LANES).flatMap(([subscriber, name]) => {
    const lane = test.given.lanes.find((one) => one.name === subscriber)
    if (lane === undefined) return name === 'result' ? [{ name, from: 0, until: Infinity }] : []
    const frameOf = (kind: MarbleMark['kind']) =>
      lane.drawing.marks.find((mark) => mark.kind === kind)?.frame ?? Infinity
    return [{ name, from: frameOf('subscribe'), until: frameOf('unsubscribe') }]
  })
  if (windows.some(({ from }) => from === Infinity))
    throw marbleProblem('a subscriber lane needs a "^" to mark when it subscribes')
  return windows
}

function buildOutput(
  test: MarbleTest,
  context: TrackedContext,
  logs: readonly NamedLog[],
  previous: readonly MarbleDefinition[],
): MarblePart {
  const horizon = Math.max(...test.given.lanes.map((lane) => lane.drawing.frames), 0)
  const labels = assignLabels(context.labelledValues, previous)
  const outerLanes = logs.map(({ name, log }) => laneOf(name, log, labels, horizon))
  const innerLogs = logs.flatMap(({ log }) =>
    [...log.inner].map(([stream, innerLog]) => ({ name: labels.of(stream), log: innerLog })),
  )
  const innerLanes = innerLogs.map(({ name, log }) => laneOf(name, log, labels, horizon))
  return {
    lanes: [...outerLanes, ...innerLanes, ...subscriptionLanes(test, context, horizon)],
    definitions: labels.assigned,
    failures: failuresOf([...logs, ...innerLogs]),
  }
}

function laneOf(
  name: string,
  { notifications, until }: NotificationLog,
  labels: Labels,
  horizon: number,
): MarbleLane {
  const marks = notifications.map((notification): MarbleMark =>
    notification.kind === 'next'
      ? { frame: notification.frame, kind: 'next', letter: labels.of(notification.value) }
      : { frame: notification.frame, kind: notification.kind },
  )
  return {
    name,
    drawing: drawingOf(marks, hasEnded({ notifications }) ? 0 : Math.min(until, horizon)),
  }
}

function hasEnded({ notifications }: Pick<NotificationLog, 'notifications'>): boolean {
  const last = notifications.at(-1)
  return last !== undefined && last.kind !== 'next'
}

/**
 * Returns lanes that show the subscriptions to input lanes. Includes only the input lanes that the
 * expected output also lists.
 */
function subscriptionLanes(
  test: MarbleTest,
  context: TrackedContext,
  horizon: number,
): readonly MarbleLane[] {
  const expectedNames = new Set(test.expected.lanes.map((lane) => lane.name))
  const names = [...context.subscriptions.keys()].filter((name) => expectedNames.has(name))
  return names.flatMap((name) => {
    const subscriptions = context.subscriptions.get(name) ?? []
    if (subscriptions.length === 0) return [{ name, drawing: { marks: [], frames: horizon } }]
    return subscriptions.map((subscription, index) => ({
      name: index === 0 ? name : `${name}${index + 1}`,
      drawing: drawingOf(
        subscriptionMarks(subscription),
        subscription.unsubscribedFrame === Infinity ? horizon : 0,
      ),
    }))
  })
}

function subscriptionMarks({
  subscribedFrame,
  unsubscribedFrame,
}: SubscriptionLog): readonly MarbleMark[] {
  const start: MarbleMark = { frame: subscribedFrame, kind: 'subscribe' }
  if (unsubscribedFrame === Infinity) return [start]
  return [start, { frame: unsubscribedFrame, kind: 'unsubscribe' }]
}

function drawingOf(marks: readonly MarbleMark[], frames: number): MarbleDrawing {
  return { marks, frames: Math.max(frames, (marks.at(-1)?.frame ?? -1) + 1) }
}

function failuresOf(logs: readonly NamedLog[]): readonly MarbleFailure[] {
  const errors = logs.flatMap(({ name, log: { notifications } }) => {
    const last = notifications.at(-1)
    return last?.kind === 'error' ? [{ lane: name, error: errorTextOf(last.error) }] : []
  })
  const [first, ...others] = errors
  if (first === undefined) return []
  if (others.every(({ error }) => error === first.error)) {
    return first.error === undefined ? [] : [{ error: first.error }]
  }
  return errors.flatMap(({ lane, error }) => (error === undefined ? [] : [{ lane, error }]))
}

/** Renders a failure as marbles: a lane for the network, and one for each node. */
import { escapeText } from '../../../common/base/escape-text.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { type TimelineMark, renderTimeline } from '../../marbles/timeline.ts'
import { fateOf } from '../../simulation/envelopes/message-name.ts'
import type { Violation } from '../../simulation/world.ts'
import type { CausalHistory } from '../run/causal-history.ts'
import type { Plan } from '../shared/plan.ts'
import { lossNotes } from './losses.ts'
import { type WaitingTime, shortened } from './shorten.ts'
import { type Message, type Step, oneLine, storyOf } from './story.ts'
import { hasEnvelopeFaults } from '../shrink/smaller-plans.ts'
import { keyOf } from '../../values.ts'

const NETWORK = 'network'
/**
 * Limit on the distinct milliseconds in a diagram. `shortened` keeps some beyond it, such as those
 * of faults and commands.
 */
const MOMENTS_MAX = 200
const COLUMNS = 100
/**
 * Extra symbols for when the ASCII letters and digits are used up. After these, numbers are used.
 */
const MORE_LETTERS = 'àáâäåçèéêëìíîïñòóôöùúûüÀÁÂÄÅÇÈÉÊËÑÒÓÔÖÙÚÛÜ'

/**
 * Renders the causal history of a violation as a marble diagram.
 * - One character is one millisecond. `(ab)` happens within one millisecond, and ` 250ms ` stands
 *   for 250 milliseconds without events. Spaces only align the lanes.
 * - Letters are defined below the lanes. A message appears in the lanes of its sender and
 *   receivers. A fault appears in the network lane and in the lane of the affected node.
 * - A message that a fault hits also appears in the network lane. Its definition states what became
 *   of it, as does the definition of any lost message.
 * - `*` is a timer, and `#` the violation.
 * @param trace the whole run
 * @param waiting the period for which a failed liveness check waited
 */
export function renderFailure(
  plan: Plan,
  violation: Violation,
  history: CausalHistory,
  trace: readonly TraceEvent[] = history.events,
  waiting?: WaitingTime,
): string {
  const story = storyOf(plan, history.events, trace, violation.atMs)
  // For a service's final-state check, keep the start of a diagram with too many steps. In a shrunk
  // plan, the cause comes early, long before the check.
  const isFinal =
    violation.check === 'assertion' || (history.calls > 0 && violation.atMs >= plan.untilMs)
  const { steps, omitted } = shortened(story.steps, MOMENTS_MAX, isFinal, waiting)
  const marks = marksOf(steps, hasEnvelopeFaults(plan)).toSorted((a, b) => a.atMs - b.atMs)
  const lanes = [NETWORK, ...Array.from({ length: plan.peers }, (_, index) => laneName(index + 1))]
  // Draw the violation after its causes, even if they are in the same millisecond.
  const atMs = Math.max(violation.atMs, (marks.at(-1)?.atMs ?? -1) + 1)
  const end: TimelineMark = { atMs, lane: NETWORK, meaning: violation.check, sign: '#' }
  const layout = {
    lanes,
    fromMs: 0,
    columns: COLUMNS,
    keepsLetters: true,
    moreLetters: MORE_LETTERS,
  }
  return [
    ...renderTimeline([...marks, end], layout),
    ...(omitted === undefined ? [] : [`… ${omitted}`]),
    ...(steps.some(({ repeats }) => repeats > 0)
      ? ['… (×3 more) means that 3 idle repeats are not drawn']
      : []),
    ...(story.hasPolling ? ['… calls that only repeat are not all drawn'] : []),
    ...(story.hidesOffers ? ['… the offers of services at the start are not drawn'] : []),
    ...(marks.some(({ sign }) => sign === '*') ? ['* = a timer fires'] : []),
    `# = ${oneLine(violation.detail)}`,
  ]
    .map(escapeText)
    .join('\n')
}

function laneName(pid: Pid): string {
  return `node ${pid}`
}

function marksOf(steps: readonly Step[], mergesAnswers: boolean): readonly TimelineMark[] {
  const describe = describerOf(steps, mergesAnswers)
  /**
   * The distinct full contents behind each abbreviated text, so that different steps get different
   * labels.
   */
  const variants = new Map<string, string[]>()
  const meaningOf = (step: Step): string => {
    const text = 'message' in step ? describe(step.message) : step.text()
    const whole = 'message' in step ? step.message.envelopes[0].text : keyOf(step.json)
    const known = variants.get(text) ?? []
    variants.set(text, known)
    const number = known.indexOf(whole) + 1 || known.push(whole)
    return number === 1 ? text : `${text} (variant ${number})`
  }
  const meanings = steps.map(meaningOf)
  const repeats = new Map<string, number>()
  for (const [at, meaning] of meanings.entries())
    repeats.set(meaning, (repeats.get(meaning) ?? 0) + (steps[at] as Step).repeats)
  return steps.flatMap((step, at) => {
    const text = meanings[at] as string
    const count = repeats.get(text) ?? 0
    const meaning = count === 0 ? text : `${text} (×${count} more)`
    const mark = {
      atMs: Math.floor(step.atMs),
      meaning,
      ...(step.kind === 'timer' ? { sign: '*' as const } : {}),
    }
    const isOfNetwork = step.kind === 'fault' || step.kind === 'hit'
    return [...(isOfNetwork ? [NETWORK] : []), ...step.pids.map(laneName)].map((lane) => ({
      ...mark,
      lane,
    }))
  })
}

/**
 * Returns a function that describes a message for the legend.
 * @param mergesAnswers gives one letter to equal messages from several nodes to one node, to
 *   shorten the legend
 */
function describerOf(steps: readonly Step[], mergesAnswers: boolean): (message: Message) => string {
  const answerKeyOf = ({
    envelopes: [{ sent, text, hits, loss }, other],
  }: Message): string | undefined =>
    mergesAnswers && other === undefined && hits.length === 0
      ? `${sent.to} ${loss?.isInFlight === false} ${loss?.reason} ${text}`
      : undefined
  const senders = new Map<string | undefined, Set<Pid>>()
  for (const step of steps) {
    const key = step.kind === 'send' ? answerKeyOf(step.message) : undefined
    if (key !== undefined)
      senders.set(key, (senders.get(key) ?? new Set()).add(step.pids[0] as Pid))
  }
  return (message) => {
    const { envelopes } = message
    const fates = new Map<string, Pid[]>()
    for (const { sent, hits } of envelopes)
      for (const { fault } of hits)
        fates.set(fateOf(fault), [...(fates.get(fateOf(fault)) ?? []), sent.to])
    const notes = [...fates].map(([fate, pids]) =>
      envelopes.length > 1 ? `${fate} for ${listOf(pids)}` : fate,
    )
    notes.push(...lossNotes(envelopes.filter(({ loss }) => !loss?.isInFlight)))
    const from = [...(senders.get(answerKeyOf(message)) ?? [envelopes[0].sent.pid])]
    const text = `${listOf(from)} to ${listOf(envelopes.map(({ sent }) => sent.to))}: ${message.text()}`
    return notes.length === 0 ? text : `${text} (${notes.join('; ')})`
  }
}

function listOf(pids: readonly Pid[]): string {
  return [...new Set(pids)].toSorted((a, b) => a - b).join(', ')
}

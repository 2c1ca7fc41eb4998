/** Chooses which moments (distinct milliseconds) to draw if a failure has too many events. */
import { type Step, isCause } from './story.ts'

/** Number of distinct milliseconds to keep after each fault or command, to show its effect. */
const EFFECT_MOMENTS = 3
/**
 * Length of each excerpt that is drawn of a long liveness wait, in distinct milliseconds. That is a
 * few gossip rounds among four nodes, or one page of text.
 */
const STRETCH = 25

/** The period for which a failed liveness check waited. */
export interface WaitingTime {
  readonly fromMs: number
  readonly toMs: number
}

/** When the wait of a liveness check begins, and which of its milliseconds are drawn. */
interface Wait {
  readonly afterMs: number
  readonly kept: readonly number[]
}

const NO_WAIT: Wait = { afterMs: Infinity, kept: [] }

/**
 * Shortens a long list of steps. Keeps the faults and commands, their immediate effects, and the
 * end of the run (the start, with `keepsFirst`). Of a liveness check's long wait, it keeps only
 * excerpts.
 * @returns the steps, and a note if some are omitted
 */
export function shortened(
  all: readonly Step[],
  momentsMax: number,
  keepsFirst: boolean,
  waiting?: WaitingTime,
): { readonly steps: readonly Step[]; readonly omitted?: string } {
  const wait = waiting === undefined ? NO_WAIT : waitIn(all, waiting)
  const isEarly = (atMs: number): boolean => atMs <= wait.afterMs
  // Limit peer changes separately: they may be unrelated to the failure, and must not displace
  // other steps.
  const isChange = ({ kind }: Step): boolean => kind === 'peers'
  const changes = momentsOf(all.filter(isChange))
  const others = momentsOf(all.filter((step) => !isChange(step)))
  const limited = (list: readonly number[]): readonly number[] =>
    keepsFirst ? list.slice(0, momentsMax) : list.slice(-momentsMax)
  const causes = new Set(momentsOf(all.filter(isCause)))
  const kept = new Set([
    ...limited(changes.filter(isEarly)),
    ...limited(others.filter(isEarly)),
    ...others.flatMap((atMs, at) =>
      causes.has(atMs) ? others.slice(at, at + 1 + EFFECT_MOMENTS) : [],
    ),
    ...wait.kept,
  ])
  const left = momentsOf(all).filter((atMs) => !kept.has(atMs))
  if (left.length === 0) return { steps: all }
  const late = left.filter((atMs) => !isEarly(atMs))
  const omitted = [...notDrawn(left.filter(isEarly), ''), ...notDrawn(late, ' of the wait')]
  return { steps: all.filter((step) => kept.has(momentOf(step))), omitted: omitted.join('; ') }
}

/**
 * Chooses what to draw of a liveness check's wait. The wait begins with the check or the last fault
 * or command, whichever is later. If the last new step (see `lastNovelMs`) is earlier, it begins
 * there.
 *
 * Keeps an excerpt at the start, an excerpt on each side of the last new step, and each node's last
 * output. A short wait is kept whole.
 */
function waitIn(all: readonly Step[], { fromMs, toMs }: WaitingTime): Wait {
  const novelMs = lastNovelMs(all, (fromMs + toMs) / 2)
  const causeMs = momentsOf(all.filter(isCause)).at(-1) ?? 0
  const afterMs = Math.min(novelMs, Math.max(fromMs, causeMs))
  const moments = momentsOf(all).filter((atMs) => atMs > afterMs)
  if (moments.length <= 3 * STRETCH) return { afterMs, kept: moments }
  const outputs = all.filter(({ kind }) => kind === 'output')
  const lastOutputs = new Map(outputs.map((step) => [step.pids[0], momentOf(step)]))
  const kept = [
    ...moments.slice(0, STRETCH),
    ...moments.filter((atMs) => atMs <= novelMs).slice(-STRETCH),
    ...moments.filter((atMs) => atMs > novelMs).slice(0, STRETCH),
    ...lastOutputs.values(),
  ]
  return { afterMs, kept }
}

/**
 * Returns the time of the last step that shows something new. Timers never do. A message does if it
 * is its sender's first with that name. So does the sender's last with that name, if it was sent
 * before `silentMs`.
 */
function lastNovelMs(all: readonly Step[], silentMs: number): number {
  const sends = all.filter((step) => step.kind === 'send')
  const keyed = sends.map(
    (step) => [`${step.pids[0]} ${step.message.envelopes[0].name}`, step] as const,
  )
  const firsts = [...new Map(keyed.toReversed()).values()]
  const lasts = [...new Map(keyed).values()].filter(({ atMs }) => atMs < silentMs)
  const others = all.filter(
    (step) => isCause(step) || !('message' in step || step.kind === 'timer'),
  )
  return [...firsts, ...lasts, ...others].reduce((ms, step) => Math.max(ms, momentOf(step)), 0)
}

function notDrawn(moments: readonly number[], whose: string): readonly string[] {
  if (moments.length === 0) return []
  if (moments.length === 1) return [`the moment${whose} at ${moments[0]} ms is not drawn`]
  const span = `from ${moments[0]} to ${moments.at(-1)} ms`
  return [`${moments.length} moments${whose} ${span} are not drawn`]
}

function momentsOf(steps: readonly Step[]): readonly number[] {
  return [...new Set(steps.map(momentOf))]
}

function momentOf({ atMs }: Step): number {
  return Math.floor(atMs)
}

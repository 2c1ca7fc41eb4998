/** The syntax that several kinds of faults share: delays, paths and probabilities. */
import { truncate } from '../../../common/base/describe-value.ts'
import { escapeText } from '../../../common/base/escape-text.ts'
import type { CallFault, Delay, Path } from './fault.ts'

/** The regex source for a number, as one capture group. */
export const NUMBER = String.raw`(\d+(?:\.\d+)?)`
/** The regex source for the selector of a fault: `next`, `2nd` or `30% of`. */
export const SELECTOR = String.raw`(?:next|(?<nth>\d+)(?:st|nd|rd|th)|(?<percent>\d+(?:\.\d+)?)% of)`
const QUOTED_LENGTH_MAX = 200
const FIXED = new RegExp(`^${NUMBER}ms$`)
const UNIFORM = new RegExp(String.raw`^${NUMBER}\.\.${NUMBER}ms$`)
const EXPONENTIAL = new RegExp(`^~${NUMBER}ms$`)

/** Parses a delay of the form `5ms`, `1..100ms` or `~20ms`. Returns undefined for other text. */
export function parseDelay(text: string): Delay | undefined {
  const fixed = FIXED.exec(text)?.[1]
  if (fixed !== undefined) return { kind: 'fixed', ms: Number(fixed) }
  const mean = EXPONENTIAL.exec(text)?.[1]
  if (mean !== undefined) return { kind: 'exponential', meanMs: Number(mean) }
  const [, from, to] = UNIFORM.exec(text) ?? []
  if (Number(from) <= Number(to)) return { kind: 'uniform', fromMs: Number(from), toMs: Number(to) }
  return undefined
}

/** Renders a delay in the syntax that `parseDelay` reads. */
export function renderDelay(delay: Delay): string {
  switch (delay.kind) {
    case 'fixed':
      return `${delay.ms}ms`
    case 'uniform':
      return `${delay.fromMs}..${delay.toMs}ms`
    case 'exponential':
      return `~${delay.meanMs}ms`
  }
}

/** Parses the ends of a path, each a pid or `*`. */
export function parsePath(from: string, to: string): Path {
  return {
    ...(from === '*' ? {} : { from: Number(from) }),
    ...(to === '*' ? {} : { to: Number(to) }),
  }
}

/** Renders a path with a leading space, as in ` 1>2`. Returns `''` if it matches all paths. */
export function renderPath({ from, to }: Path): string {
  return from === undefined && to === undefined ? '' : ` ${from ?? '*'}>${to ?? '*'}`
}

/** Renders a probability as a percentage. */
export function renderPercent(probability: number): string {
  return `${Number((probability * 100).toFixed(9))}%`
}

/** Quotes a fault or a part of a plan for an error message, truncating long text. */
export function quoted(text: string): string {
  return `"${escapeText(truncate(text, QUOTED_LENGTH_MAX))}"`
}

/** Renders which envelopes or calls a fault hits: `next`, `2nd` or `30% of`. */
export function renderSelector({
  nth = 1,
  probability,
}: Pick<CallFault, 'nth' | 'probability'>): string {
  if (probability !== undefined) return `${renderPercent(probability)} of`
  return nth === 1 ? 'next' : ordinal(nth)
}

function ordinal(count: number): string {
  const isTeen = Math.floor(count / 10) % 10 === 1
  return `${count}${(isTeen ? undefined : ['th', 'st', 'nd', 'rd'][count % 10]) ?? 'th'}`
}

/** Formats numbers, times and lists for the dashboard and for problem texts. */

/** Maximum number of list items to show. The rest are only counted. */
const NAMED_MAX = 4

/** Created lazily, because creating it loads the locale data. */
let compact: Intl.NumberFormat | undefined

/** Formats 12345 as 12.3K, and a missing value as a dash. */
export function amount(value: number | null | undefined, unit = ''): string {
  compact ??= new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })
  return value === null || value === undefined ? '–' : compact.format(value) + unit
}

export function plural(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}

export function clock(atMs: number): string {
  return new Date(atMs).toTimeString().slice(0, 8)
}

/** Formats ascending pids as `1–3, 7`. */
export function ranges(pids: readonly number[]): string {
  const all = new Set(pids)
  const ends = [...all].filter((pid) => !all.has(pid + 1))
  const starts = [...all].filter((pid) => !all.has(pid - 1))
  return starts
    .map((pid, index) => (pid === ends[index] ? pid : `${pid}–${ends[index]}`))
    .join(', ')
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** Formats a list as `a, b, c, d and 7 more`. */
export function some(items: readonly string[], separator = ', '): string {
  const others = items.length - NAMED_MAX
  return `${items.slice(0, NAMED_MAX).join(separator)}${others > 0 ? ` and ${others} more` : ''}`
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}

/** Formats a node as `2`, or an instance as `orders-x7k2p (1668972646)`. */
export function labelOf(pid: number, host: string | undefined): string {
  return host === undefined ? `${pid}` : `${host} (${pid})`
}

/** Formats pids as `node 2` or `nodes 1–3, 7`. */
export type NodesText = (...pids: readonly number[]) => string

/** @param hosts the host names of the nodes that use `joinCluster`, keyed by pid */
export function namingBy(hosts: ReadonlyMap<number, string> = new Map()): NodesText {
  return (...given) => {
    const pids = [...new Set(given)].sort((a, b) => a - b)
    const list = pids.some((pid) => hosts.has(pid))
      ? some(pids.map((pid) => labelOf(pid, hosts.get(pid))).sort())
      : ranges(pids)
    return `${pids.length === 1 ? 'node' : 'nodes'} ${list}`
  }
}

const UNITS: readonly (readonly [ms: number, unit: string])[] = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1_000, 's'],
]

/** Formats milliseconds in the largest fitting unit, such as `0.42 ms` or `3.1 s`. */
export function duration(ms: number | null | undefined): string {
  if (ms === null || ms === undefined) return '–'
  const [size, unit] = UNITS.find(([one]) => ms >= one) ?? [1, 'ms']
  const value = ms / size
  return `${value < 10 ? Number(value.toFixed(value < 1 ? 2 : 1)) : Math.round(value)} ${unit}`
}

export function percent(value: number | null | undefined): string {
  if (value === null || value === undefined) return '–'
  return value > 0 && value < 1 ? '<1%' : `${Math.round(value)}%`
}

/** Formats bytes in the largest fitting unit, such as `1.5 MiB`. */
export function size(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  return `${Number((bytes / 1024 ** power).toFixed(1))} ${['B', 'KiB', 'MiB', 'GiB'][power]}`
}

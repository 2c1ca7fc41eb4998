/** Numbers, times and lists as the page writes them. */

const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })

/** Formats 12345 as 12.3K, and a missing value as a dash. */
export function amount(value: number | null | undefined, unit = ''): string {
  return value === null || value === undefined ? '–' : COMPACT.format(value) + unit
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

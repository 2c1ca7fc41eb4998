/** Draws a history, with a lane for each client and a letter for each operation. */
import { textOf } from '../values.ts'
import type { Operation } from './history.ts'
import { checkHistory } from './check-history.ts'

const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ'

/**
 * Draws a few operations as text, such as the `window` of a violation. Each operation begins at its
 * letter and ends at `)`. An operation without an answer has no end. The diagram shows the order of
 * starts and ends, but not the time between them.
 *
 * ```text
 * client a  a----)
 * client b   b)c)
 * a = {"type":"write","value":1} answers undefined
 * b = {"type":"read"} answers 1
 * c = {"type":"read"} answers undefined
 * ```
 *
 * @throws ClusterError `INVALID_ARGUMENT` if the argument is not a list of operations
 */
export function renderHistory(history: readonly Operation[]): string {
  checkHistory('renderHistory', history)
  const moments = history
    .flatMap(({ start, end }) => [start, end])
    .filter((moment) => moment !== Infinity)
    .sort((a, b) => a - b)
  const columns = new Map(moments.map((moment) => [moment, moments.indexOf(moment)]))
  const lanes = new Map<string, string[]>()
  const legend: string[] = []
  for (const [index, { client = '', input, start, end, ...rest }] of history.entries()) {
    const letter = LETTERS[index % LETTERS.length] ?? ''
    const name = `client ${client}`
    const lane = lanes.get(name) ?? []
    lanes.set(name, lane)
    const from = columns.get(start) ?? 0
    const to = columns.get(end) ?? moments.length
    for (let column = from; column < to; column++) lane[column] = column === from ? letter : '-'
    if (end !== Infinity) lane[to] = ')'
    const answer = end === Infinity ? 'has no answer' : `answers ${textOf(rest.output)}`
    legend.push(`${letter} = ${textOf(input)} ${answer}`)
  }
  const width = Math.max(0, ...[...lanes.keys()].map(({ length }) => length))
  const drawn = [...lanes].map(([name, lane]) => {
    return `${name.padEnd(width)}  ${Array.from(lane, (sign = ' ') => sign).join('')}`
  })
  return [...drawn, ...legend].join('\n')
}

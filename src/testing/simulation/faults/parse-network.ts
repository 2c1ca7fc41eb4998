/** Parses a fault schedule that is written as marbles, as in the `network` option. */
import {
  A_STRING,
  checkArgument,
  numberFrom,
  withMethods,
} from '../../../common/model/check-arguments.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { TimedFault } from './fault.ts'
import { quoted } from './fault-parts.ts'
import { parseFault } from './fault-syntax.ts'

const A_MAP = withMethods('a Map from letters to faults', 'get', 'has')
const TOKEN = /\s+|(?<![^\s])(\d+(?:\.\d+)?)(ms|s)(?![^\s])|(-)|\(([^()]*)\)|([A-Za-z])|(\S)/gy

/**
 * Parses the marbles of a network lane: `'--(partition 1,2|3)-----(heal)--'`.
 *
 * `-` takes one frame, and so does a group of faults, which are separated by `;`. Spaces take no
 * time. Durations such as `500ms` and `2s`, surrounded by spaces, let time pass. A letter stands
 * for a group.
 *
 * @param frameMs the duration of one frame in milliseconds
 * @param letters the faults that each letter stands for
 * @throws ClusterError `FAULT_INVALID` if the marbles are invalid. The message gives the position
 */
export function parseNetwork(
  marbles: string,
  frameMs = 1,
  letters: ReadonlyMap<string, string> = new Map(),
): readonly TimedFault[] {
  checkArgument('parseNetwork', 'marbles', marbles, A_STRING)
  checkArgument('parseNetwork', 'frameMs', frameMs, numberFrom({ min: 0 }))
  checkArgument('parseNetwork', 'letters', letters, A_MAP)
  const faults: TimedFault[] = []
  let atMs = 0
  const schedule = (text: string): void => {
    for (const words of text.split(';')) {
      for (const fault of parseFault(words)) faults.push({ atMs, fault })
    }
    atMs += frameMs
  }
  for (const match of marbles.matchAll(TOKEN)) {
    const [, amount, unit, dash, group, letter, unexpected] = match
    if (amount !== undefined) atMs += Number(amount) * (unit === 's' ? 1000 : 1)
    else if (dash !== undefined) atMs += frameMs
    else if (group !== undefined) schedule(group)
    else if (letter !== undefined) schedule(letters.get(letter) ?? rejectUndefined(letter, marbles))
    else if (unexpected !== undefined) {
      const where = `"${unexpected}" at position ${match.index + 1} of ${quoted(marbles)}`
      throw new ClusterError(
        'FAULT_INVALID',
        `unexpected ${where}: write "-", a fault in parentheses, a time such as 10ms or 2s, or a letter`,
      )
    }
  }
  return faults
}

function rejectUndefined(letter: string, marbles: string): never {
  const help = `define it ("${letter} = heal"), or write the fault as (heal)`
  throw new ClusterError(
    'FAULT_INVALID',
    `"${letter}" in ${quoted(marbles)} is not defined: ${help}`,
  )
}

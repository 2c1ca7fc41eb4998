/** The rules for the `peers` of `quorum` and `majority`, which accept the same collections. */
import { isMap, isSet } from '../../common/base/built-ins.ts'
import {
  A_PID,
  AN_OBSERVABLE,
  type Rule,
  anyOf,
  checkArgument,
} from '../../common/model/check-arguments.ts'
import type { Peer, Peers } from '../../common/model/peer.ts'
import { type Pid, textPidAdvice } from '../../common/model/pid.ts'

const USE_NUMBERS = ': pass pids as numbers, with Number(pid)'

/** Accepts an Observable of peers, or a fixed collection of pids. */
export const VOTERS: Rule = anyOf(AN_OBSERVABLE, {
  expected: 'an array or Set of pids',
  accepts: (value) => isCollection(value) && [...value].every(A_PID.accepts),
  advice: (value) => (isCollection(value) && [...value].some(textPidAdvice) ? USE_NUMBERS : ''),
})

/**
 * Returns a value of an Observable of peers as a Map. The entries of a Map are accepted too. Bare
 * pids are not, because they do not say whether this node is one of the voters.
 *
 * @param call the name of the operator, for the error message
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function toPeers(call: string, value: Peers): Peers {
  if (isMap(value)) return value
  const entries = Symbol.iterator in Object(value) ? Array.from<[Pid, Peer]>(value) : undefined
  checkArgument(call, 'a value of peers', value, {
    expected: 'a Map of peers, as node.peers emits',
    accepts: () => entries?.every(Array.isArray) === true,
    advice: () => ': for your own list of voters, pass its current pids in place of an Observable',
  })
  return new Map(entries)
}

function isCollection(value: unknown): value is readonly unknown[] | ReadonlySet<unknown> {
  return Array.isArray(value) || isSet(value)
}

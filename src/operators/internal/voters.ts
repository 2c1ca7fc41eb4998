/** The rules for the `peers` of `quorum` and `majority`. */
import { isSet } from '../../common/base/built-ins.ts'
import { A_PID, AN_OBSERVABLE, type Rule, anyOf } from '../../common/model/check-arguments.ts'
import { textPidAdvice } from '../../common/model/pid.ts'

const USE_NUMBERS = ': pass pids as numbers, with Number(pid)'

/** Accepts an Observable of peers, or a fixed collection of pids. */
export const VOTERS: Rule = anyOf(AN_OBSERVABLE, {
  expected: 'an array or Set of pids',
  accepts: (value) => isCollection(value) && [...value].every(A_PID.accepts),
  advice: (value) => (isCollection(value) && [...value].some(textPidAdvice) ? USE_NUMBERS : ''),
})

/**
 * Accepts what an Observable of peers may emit: a Map, or the entries of one. It refuses
 * an array or Set of bare pids, because they do not say whether this node is one of the voters.
 */
export const EMITTED_PEERS: Rule = {
  expected: 'a Map of peers, as node.peers emits',
  accepts: (value) =>
    isCollection(value) ? [...value].every(Array.isArray) : Symbol.iterator in Object(value),
  advice: () => ': for your own list of voters, pass its current pids in place of an Observable',
}

function isCollection(value: unknown): value is readonly unknown[] | ReadonlySet<unknown> {
  return Array.isArray(value) || isSet(value)
}

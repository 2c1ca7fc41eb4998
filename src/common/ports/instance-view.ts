/**
 * Discovery state that a `joinCluster` instance exposes for monitoring, such as the addresses that
 * it cannot reach.
 */
import type { BehaviorSubject } from 'rxjs'
import type { Pid } from '../model/pid.ts'
import type { Hosts } from './facilities/hosts.ts'

/**
 * An address that is listed by DNS, the seeds or another member, but where this node has no peer.
 */
export interface MissingMember {
  readonly endpoint: string
  readonly pid: Pid | undefined
  /** Why the last attempt to reach the address failed, if an attempt has ended. */
  readonly reason: string | undefined
  readonly isRefusing: boolean
  readonly ageMs: number
}

/** Describes an ongoing failure to resolve the name in the `dns` option. */
export interface LookUpFailure {
  readonly name: string
  readonly reason: string
  readonly advice: string
  /**
   * False if a name server answered that the name has no records, and true for any other failure,
   * such as a timeout.
   */
  readonly isUnanswered: boolean
  readonly ageMs: number
}

export interface InstanceView {
  readonly hosts: Hosts
  missing(): readonly MissingMember[]
  lookUp(): LookUpFailure | undefined
  /**
   * The sorted addresses where a member may be running that this node has not reached. They are
   * those of `missing` except closed ports, plus silent addresses that `missing` does not report
   * yet.
   */
  readonly unreached: BehaviorSubject<readonly string[]>
}

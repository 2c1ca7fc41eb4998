/** What an instance of `joinCluster` knows of the members beyond its links. */
import type { BehaviorSubject } from 'rxjs'
import type { Pid } from '../model/pid.ts'
import type { Hosts } from './facilities/hosts.ts'

/** An address that DNS, the seeds or a member lists, and that has no peer. */
export interface MissingMember {
  readonly endpoint: string
  readonly pid: Pid | undefined
  /** Why the last attempt to reach the address failed, if an attempt has ended. */
  readonly reason: string | undefined
  readonly isRefusing: boolean
  readonly ageMs: number
}

/** The look-ups of the option `dns`, while they keep failing. */
export interface LookUpFailure {
  readonly name: string
  readonly reason: string
  readonly advice: string
  /** Whether no name server has answered. Otherwise the name has no records. */
  readonly isUnanswered: boolean
  readonly ageMs: number
}

export interface InstanceView {
  readonly hosts: Hosts
  missing(): readonly MissingMember[]
  lookUp(): LookUpFailure | undefined
  /** The addresses of `missing`, and those that have been silent since the start, in order. */
  readonly unreached: BehaviorSubject<readonly string[]>
}

/** What a joining node tells the application: as `discovery-failed` events and as warnings. */
import { remember } from '../../common/base/remember.ts'
import { SourceReports } from '../source-reports.ts'
import { ClusterError, type ErrorCode } from '../../common/model/cluster-error.ts'
import { internalsOf } from '../../node/node-internals.ts'
import type { MissingMember } from '../../common/ports/instance-view.ts'
import type { SearchParts } from './introductions.ts'
import {
  type Progress,
  SINCE_MEMBER_MS,
  SINCE_START_MS,
  describeFailures,
  refusalsAmong,
  turnedAway,
} from './phase.ts'
import { LISTING_ADVICE } from './look-up.ts'
import { isClient } from './pids.ts'
import type { Round, Search } from './search.ts'

const REMEMBERED_MAX = 256

/** Gives each notice only once. */
export class Notices {
  readonly #parts: SearchParts
  readonly #search: Search
  readonly #reports: SourceReports
  readonly #said = new Map<string, true>()
  /** When each listed endpoint began to refuse this node. */
  #refusingSinceMs = new Map<string, number>()

  constructor(parts: SearchParts, search: Search) {
    const { node, settings, introductions } = parts
    this.#parts = parts
    this.#search = search
    this.#reports = new SourceReports(internalsOf(node).peers.discovering)
    if (isClient(node.pid)) return
    search.apart.subscribe(({ endpoint, reason }) => {
      const message = `node ${node.pid} stays apart from the node at ${endpoint}, because ${reason}`
      this.#say(reason, 'DISCOVERY_FAILED', message)
    })
    introductions.otherNames.subscribe((other) => {
      const names = `"${settings.dns}" and ${JSON.stringify(other)}`
      const advice = 'if they are meant to stay apart, give each its own cluster name'
      const message = `the processes of ${names} have formed one cluster "${node.cluster}": ${advice}`
      this.#say(`name ${other}`, 'DISCOVERY_FAILED', message)
    })
  }

  waiting(phase: string, obstacle: string): void {
    const { pid, cluster } = this.#parts.node
    this.#say(phase, 'NOT_READY', `node ${pid} is waiting to join "${cluster}": ${obstacle}`)
  }

  /** Reports a partial join: the node has stopped waiting for members, or some have refused it. */
  joined(
    { pid, members, connected, sinceMemberMs }: Progress,
    named: readonly MissingMember[],
  ): void {
    const all = members + named.length
    const hasGivenUp = sinceMemberMs >= SINCE_MEMBER_MS.links || named.some(({ reason }) => reason)
    if (connected === all || !hasGivenUp || isClient(pid)) return
    const failures = named.map(({ endpoint, reason = 'no answer yet' }) => ({ endpoint, reason }))
    const others = named.length > 0 ? `: ${describeFailures(failures)}` : ''
    const problem = `node ${pid} has joined only ${connected} of ${all} other members`
    this.#say('partial', 'NO_ANSWER', `${problem}, and keeps trying to reach the rest${others}`)
  }

  /** Says that the node has never had a member, unless nobody else is listed. */
  alone(round: Round | undefined): void {
    const { listed = [] } = round ?? {}
    const isUnreached = listed.length > refusalsAmong(listed).length
    // A failed look-up has been reported, but not that it has ended the wait.
    if (!isUnreached && !(this.#search.listing.isDnsUnanswered && this.#said.has('searching')))
      return
    const reason = isUnreached ? describeFailures(listed) : 'no name server has answered'
    const problem = `node ${this.#parts.node.pid} is running alone because it could not reach any other member`
    const advice = this.#parts.settings.dns === undefined ? '' : `. Check dns: ${LISTING_ADVICE}`
    this.#say('alone', 'NO_ANSWER', `${problem}: ${reason}${advice}`)
  }

  /** A cache may list an address for a while after it has passed to another cluster. */
  refusals({ listed, neighbours }: Round): void {
    const { node, roster, introductions, environment } = this.#parts
    const nowMs = environment.monotonicMs()
    const refusing = refusalsAmong(listed)
    this.#refusingSinceMs = new Map(
      refusing.map(({ endpoint }) => [endpoint, this.#refusingSinceMs.get(endpoint) ?? nowMs]),
    )
    const isLeftOut = !introductions.hasJoined && roster.members.length === 0
    const lasting = refusing.filter(({ endpoint }) => {
      return (
        isLeftOut ||
        nowMs - (this.#refusingSinceMs.get(endpoint) ?? nowMs) >= SINCE_START_MS.patience
      )
    })
    const refused = [...lasting, ...refusalsAmong(neighbours)]
    if (refused.length === 0) return
    const { code, message } = turnedAway(node.pid, node.cluster, refused)
    this.#say('refused', code, message)
  }

  pidTaken(endpoint: string): void {
    const { node, introductions } = this.#parts
    this.#reports.pidTaken(node.pid, [introductions.endpoint, endpoint])
  }

  #say(kind: string, code: ErrorCode, message: string): void {
    if (this.#said.has(kind)) return
    remember(this.#said, kind, true, REMEMBERED_MAX)
    this.#reports.failed(new ClusterError(code, message), kind)
  }
}

/** Resolves the roles in a fault, such as `sender[accept]`, to pids. */
import type { Pid } from '../../../common/model/pid.ts'
import type { EnvelopeFaults, Route } from '../envelopes/envelope-faults.ts'
import { ANY_MESSAGE } from '../envelopes/message-name.ts'
import type { VirtualClock } from '../time/virtual-clock.ts'
import { invalidFault } from './check-fault.ts'
import type { Fault } from './fault.ts'
import { END, NAMING, ROLE, TEMPORARY, WAITING } from './role-syntax.ts'

type RoleFault = Extract<Fault, { readonly type: 'role' }>

const LISTED_MAX = 12

/** A fault that waits for an envelope. */
interface Waiting {
  readonly fault: RoleFault
  /** The fault to inject when the envelope arrives. It still contains `sender` or `receiver`. */
  readonly text: string
  readonly matches: (route: Route) => boolean
  left: number
}

/**
 * Applies faults that have roles. Keeps the names given to nodes, and the faults that await an
 * envelope.
 */
export class Roles {
  readonly #envelopes: EnvelopeFaults
  readonly #clock: VirtualClock
  readonly #inject: (fault: string) => void
  readonly #named = new Map<string, Pid>()
  #waiting: readonly Waiting[] = []

  constructor(envelopes: EnvelopeFaults, clock: VirtualClock, inject: (fault: string) => void) {
    this.#envelopes = envelopes
    this.#clock = clock
    this.#inject = inject
  }

  /** @throws ClusterError `FAULT_INVALID` if a role in the fault does not refer to any node yet */
  apply(fault: RoleFault): void {
    const resolved = fault.text.replaceAll(ROLE, (_, end: string | undefined, name: string) =>
      String(this.#pidOf(fault, end, name)),
    )
    const groups = WAITING.exec(resolved)?.groups
    if (groups === undefined) return this.#perform(resolved)
    const { fault: text = '', nth = 1, name = '', from = '*', to = '*' } = groups
    const matches = (route: Route): boolean =>
      (route.name === name || ANY_MESSAGE.test(name)) &&
      ['*', `${route.from}`].includes(from) &&
      ['*', `${route.to}`].includes(to)
    this.#waiting = [...this.#waiting, { fault, text, matches, left: Number(nth) }]
    this.#envelopes.onArrival = (route) => this.#arrived(route)
  }

  /** @throws ClusterError `FAULT_INVALID` for a fault whose envelope has never arrived */
  checkAllHit(): void {
    for (const { fault } of this.#waiting)
      throw invalidFault(fault, `no such envelope arrived; ${this.#arrivedNames()}`)
  }

  #arrived(route: Route): void {
    const due = this.#waiting.filter((one) => one.matches(route) && --one.left === 0)
    this.#waiting = this.#waiting.filter(({ left }) => left > 0)
    for (const { text } of due) {
      const fault = text.replaceAll(END, (end) => String(end === 'sender' ? route.from : route.to))
      const [, action] = TEMPORARY.exec(fault) ?? []
      // Envelope faults are applied right after this callback, so `next` matches the current
      // envelope.
      if (action !== undefined)
        this.#inject(`${fault} after next ${route.name} ${route.from}>${route.to}`)
      // Inject the fault in a separate event, so that the receiver handles the envelope first.
      else this.#clock.at(this.#clock.nowMs, () => this.#perform(fault))
    }
  }

  #perform(text: string): void {
    const [, pid, name] = NAMING.exec(text) ?? []
    if (name === undefined) this.#inject(text)
    else this.#named.set(name, Number(pid))
  }

  #pidOf(fault: RoleFault, end: string | undefined, name: string): Pid {
    if (end === undefined) {
      const pid = this.#named.get(name)
      if (pid !== undefined) return pid
      const advice = `name one first, as in "name sender[accept] ${name}"`
      throw invalidFault(fault, `no node has the name ${name}: ${advice}`)
    }
    const route = this.#envelopes.latest.get(name)
    if (route !== undefined) return end === 'sender' ? route.from : route.to
    throw invalidFault(fault, `no ${name} has arrived yet; ${this.#arrivedNames()}`)
  }

  #arrivedNames(): string {
    const names = [...this.#envelopes.latest.keys()].slice(0, LISTED_MAX)
    return `the messages so far were: ${names.join(', ') || 'none'}`
  }
}

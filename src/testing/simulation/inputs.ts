/** What a test has scheduled to happen to its nodes: envelopes, commands and faults. */
import { formatPath } from '../../common/base/describe-value.ts'
import {
  AN_OBJECT,
  A_RECEIVER,
  A_STRING,
  type Rule,
  checkArgument,
  invalidArgument,
} from '../../common/model/check-arguments.ts'
import { envelopeKeyProblem } from '../../common/model/envelope-keys.ts'
import type { OutgoingEnvelope } from '../../common/model/envelope.ts'
import { BROADCAST, type Pid } from '../../common/model/pid.ts'
import { DrawingError, type MarbleMark, parseDrawing } from '../marbles/drawing.ts'
import { SOME_VALUES, lettersOf, valueOf } from './checks/marble-difference.ts'
import type { ExpectationHost } from './checks/pending-expectations.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'
import { toMicros } from './time/micros.ts'

type Host = ExpectationHost & { readonly cluster: SimCluster }

/** The inputs of one simulation. None of them extends the run. */
export class Inputs {
  readonly #host: Host
  readonly #frameMs: number
  readonly #waiting = new Set<{ readonly what: string; readonly atMs: number }>()

  constructor(host: Host, frameMs: number) {
    this.#host = host
    this.#frameMs = frameMs
  }

  /** Schedules an input. @param what names it in a sentence */
  add(what: string, inMs: number, work: () => void): void {
    const input = { what, atMs: this.#host.nowMs + inMs }
    this.#waiting.add(input)
    this.#host.schedule(input.atMs, () => {
      this.#waiting.delete(input)
      work()
    })
  }

  sends(pid: Pid, marbles: string, values: Readonly<Record<string, OutgoingEnvelope>> = {}): void {
    checkArgument('sends', 'marbles', marbles, A_STRING)
    checkArgument('sends', 'values', values, AN_OBJECT)
    const { marks } = parseDrawing(marbles, this.#frameMs)
    checkValuesUsed(marks, values)
    for (const [letter, envelope] of Object.entries(values)) checkEnvelope(letter, envelope)
    for (const mark of marks) {
      if (mark.kind !== 'next')
        throw new DrawingError(`"${marbles}": outbox marbles may only contain letters`)
      const envelope = values[mark.letter] ?? { pid: BROADCAST, msg: mark.letter }
      this.add(`the envelope "${mark.letter}" of node ${pid}`, mark.frame * this.#frameMs, () => {
        this.#host.as(pid, (node) => node.outbox.next(envelope))
      })
    }
  }

  commands(pid: Pid, marbles: string, values?: object): void {
    checkArgument('commands', 'marbles', marbles, A_STRING)
    if (values !== undefined) checkArgument('commands', 'values', values, SOME_VALUES)
    for (const mark of parseDrawing(marbles, this.#frameMs, values ? 'any' : 'letters').marks) {
      if (mark.kind !== 'next')
        throw new DrawingError(`"${marbles}": commands never end, so they have no |, #, ^ or !`)
      const { letter, frame } = mark
      if (values !== undefined && !(letter in values))
        throw invalidArgument('commands', [`values: expected a command for "${letter}"`])
      this.add(`the command "${letter}" for node ${pid}`, frame * this.#frameMs, () =>
        this.command(pid, valueOf(letter, values ?? {})),
      )
    }
    const { census, cluster } = this.#host
    if ((cluster.options.protocol?.length ?? 0) < 3) {
      const remedy = 'Declare it by name, without a default'
      census.hint('world.commands', 'the protocol has no third parameter for them', remedy)
    }
  }

  /** Gives a command to a process now, or after its pause. */
  command(pid: Pid, command: unknown): void {
    const { census, cluster } = this.#host
    const process = cluster.instances.get(pid)?.process
    // A fault may cost a node some of its commands, but is hardly meant to cost it all.
    const name = `node ${pid} took no command`
    const remedy = 'Send one while its process is running'
    census.suspicions.raise(name, () => ({ name, problem: 'it was down or paused', remedy }))
    process?.receive(() => {
      census.suspicions.clear(name)
      if (process.commands.observed) return process.commands.next(command)
      const problem = 'no protocol was subscribed to it'
      census.hint(`node ${pid} lost a command`, problem, 'Send it later, or subscribe earlier')
    })
  }

  /** Gives a hint if the run has ended before an input. */
  noteUnused(): void {
    const [first, ...others] = [...this.#waiting].sort((a, b) => a.atMs - b.atMs)
    if (first === undefined) return
    const { census, nowMs } = this.#host
    const more = others.length === 0 ? '' : `, and ${others.length} more after it`
    const problem = `${first.what} was due ${toMicros(first.atMs - nowMs)} ms later${more}`
    census.hint('the run ended too early', problem, 'Move it, or let the run last longer')
  }
}

/**
 * Checks that the marbles use every value: one without a letter was meant to be drawn.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
function checkValuesUsed(marks: readonly MarbleMark[], values: object): void {
  const letters = new Set(lettersOf(marks))
  const unused = Object.keys(values).filter((key) => !letters.has(key))
  if (unused.length === 0) return
  const problem = 'this letter does not appear in the marbles: draw it, or remove it'
  throw invalidArgument(
    'sends',
    unused.map((key) => `${formatPath('values', [key])}: ${problem}`),
  )
}

const AN_ENVELOPE: Rule = {
  expected: "an envelope, such as { pid: 2, msg: 'hi' }",
  accepts: (value) => AN_OBJECT.accepts(value) && A_RECEIVER.accepts((value as { pid?: Pid }).pid),
}

/**
 * Checks an envelope that a test sends: an invalid one would be a dead letter, which few tests see.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
function checkEnvelope(letter: string, envelope: OutgoingEnvelope): void {
  const name = formatPath('values', [letter])
  checkArgument('sends', name, envelope, AN_ENVELOPE)
  const problem = envelopeKeyProblem(envelope)
  if (problem !== undefined) throw invalidArgument('sends', [`${name}.${problem}`])
}

/** The inputs that a test schedules for its nodes: envelopes, commands and faults. */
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
import { DrawingError, parseDrawing } from '../marbles/drawing.ts'
import { SOME_VALUES, valueOf } from './checks/marble-difference.ts'
import type { ExpectationHost } from './checks/pending-expectations.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'
import { takesCommands } from './cluster/run-protocol.ts'
import { toMicros } from './time/micros.ts'

type Host = ExpectationHost & { readonly cluster: SimCluster }

interface InputMark {
  readonly letter: string
  readonly inMs: number
}

/** The scheduled inputs of one simulation. A pending input does not extend the run. */
export class Inputs {
  readonly #host: Host
  readonly #frameMs: number
  readonly #waiting = new Set<{ readonly what: string; readonly atMs: number }>()

  constructor(host: Host, frameMs: number) {
    this.#host = host
    this.#frameMs = frameMs
  }

  /**
   * Schedules an input.
   * @param what describes the input, for the message shown if the run ends before the input is due
   */
  add(what: string, inMs: number, work: () => void): void {
    const input = { what, atMs: this.#host.nowMs + inMs }
    this.#waiting.add(input)
    this.#host.schedule(input.atMs, () => {
      this.#waiting.delete(input)
      work()
    })
  }

  sends(pid: Pid, marbles: string, values: Readonly<Record<string, OutgoingEnvelope>> = {}): void {
    const marks = this.#marksOf('sends', marbles, values)
    if (marks.some(({ letter }) => !(letter in values))) checkValuesUsed(marks, values)
    const inputs = marks.map(({ letter, inMs }) => {
      const envelope = letter in values ? values[letter] : { pid: BROADCAST, msg: letter }
      return { letter, inMs, envelope: checkEnvelope(letter, envelope as OutgoingEnvelope) }
    })
    for (const { letter, inMs, envelope } of inputs) {
      this.add(`the envelope "${letter}" of node ${pid}`, inMs, () => {
        this.#host.as(pid, (node) => node.outbox.next(envelope))
      })
    }
  }

  commands(pid: Pid, marbles: string, values?: object): void {
    const marks = this.#marksOf('commands', marbles, values)
    for (const { letter, inMs } of marks) {
      if (values !== undefined && !(letter in values))
        throw invalidArgument('commands', [`values: expected a command for "${letter}"`])
      this.add(`the command "${letter}" for node ${pid}`, inMs, () =>
        this.command(pid, valueOf(letter, values ?? {})),
      )
    }
    const { runStats, cluster } = this.#host
    const { protocol } = cluster.options
    if (protocol === undefined || !takesCommands(protocol)) {
      const remedy = 'Declare it by name, without a default'
      runStats.untested('world.commands', 'the protocol has no third parameter for them', remedy)
    }
  }

  /** Delivers a command to a process now or, if the process is paused, when it resumes. */
  command(pid: Pid, command: unknown): void {
    const { runStats, cluster } = this.#host
    const process = cluster.instances.get(pid)?.process
    const { suspicions } = runStats
    // Report this only if the node never receives any command. It is a hint if the node was away,
    // because the test may mean to show that a fault loses commands.
    const name = `node ${pid} took no command`
    const remedy = 'Send one while its process is running, and after its protocol has subscribed'
    const awayKey = `node ${pid} was away`
    suspicions.raise(awayKey, () => ({
      name,
      problem: 'it was down or paused',
      remedy,
      isHint: true,
    }))
    process?.receive(() => {
      suspicions.clear(awayKey)
      if (!process.commands.observed) {
        const problem = 'no protocol was subscribed to it'
        suspicions.raise(name, () => ({ name, problem, remedy }))
        runStats.hint(`node ${pid} lost a command`, problem, 'Send it later, or subscribe earlier')
        return
      }
      suspicions.clear(name)
      process.commands.next(command)
    })
  }

  /** Adds a warning if the run ended before a scheduled input was due. */
  noteUnused(): void {
    const [first, ...others] = [...this.#waiting].sort((a, b) => a.atMs - b.atMs)
    if (first === undefined) return
    const { runStats, nowMs } = this.#host
    const more = others.length === 0 ? '' : `, and ${others.length} more after it`
    const problem = `${first.what} was due ${toMicros(first.atMs - nowMs)} ms later${more}`
    runStats.untested('the run ended too early', problem, 'Move it, or let the run last longer')
  }

  /**
   * Parses the marbles of `sends` or `commands`. Ignores a final `|`, because inputs never
   * complete.
   */
  #marksOf(call: string, marbles: string, values: object = {}): InputMark[] {
    checkArgument(call, 'marbles', marbles, A_STRING)
    checkArgument(call, 'values', values, SOME_VALUES)
    const { marks } = parseDrawing(marbles, this.#frameMs, 'any')
    return marks.flatMap((mark) => {
      if (mark.kind === 'complete') return []
      if (mark.kind !== 'next')
        throw new DrawingError(`"${marbles}": the marbles of ${call} have no #, ^ or !`)
      // Without a value, a mark must be a letter, or this throws. A digit may be a mistyped time.
      if (!(mark.letter in values)) parseDrawing(mark.letter)
      return { letter: mark.letter, inMs: mark.frame * this.#frameMs }
    })
  }
}

/**
 * Checks that the marbles use every key of `values`. Called when a letter has no value, because an
 * unused key is then probably a typo for that letter.
 * @throws ClusterError `INVALID_ARGUMENT`
 */
function checkValuesUsed(marks: readonly InputMark[], values: object): void {
  const letters = new Set(marks.map(({ letter }) => letter))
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
 * Validates an envelope that a test sends. An invalid envelope would otherwise become a dead
 * letter, which few tests notice.
 * @throws ClusterError `INVALID_ARGUMENT`
 */
function checkEnvelope(letter: string, envelope: OutgoingEnvelope): OutgoingEnvelope {
  const name = formatPath('values', [letter])
  checkArgument('sends', name, envelope, AN_ENVELOPE)
  const problem = envelopeKeyProblem(envelope)
  if (problem !== undefined) throw invalidArgument('sends', [`${name}.${problem}`])
  return envelope
}

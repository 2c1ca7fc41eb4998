/** Counts what the application does in one run, and notes the mistakes that fail no check. */
import { truncate } from '../../../common/base/describe-value.ts'
import { isError } from '../../../common/base/built-ins.ts'
import { textProperty, toText } from '../../../common/base/thrown-text.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { HandlerObserver } from '../../../common/ports/handler-observer.ts'
import { servicesOf } from '../../../common/ports/node-services.ts'
import { systemEnvironment } from '../../../common/runtime/system.ts'
import type { Tallies } from '../../../common/ports/facilities/tallies.ts'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import type { TraceEventOf } from '../../../node/recording/trace-event.ts'
import { NEST_PREFIX, isLibraryCall } from '../../../services/flow/call-meters.ts'
import type { Flow } from '../../../services/flow/flow.ts'
import { describeThrown } from '../time/call-site.ts'
import type { SimulationOptions } from '../world.ts'
import { type Counts, type ExploreWarning, type Subject, count } from './counts.ts'
import { RunSuspicions, findingsIn } from './hints.ts'
import { describeUnsent, isUnsent } from './unsent.ts'

/**
 * The name under which all `replyWith` handlers are counted. They have no call statistics of their
 * own.
 */
const UNNAMED = 'replyWith'
/** The error types that indicate a bug, rather than the deliberate rejection of a call. */
const BUGS: ReadonlySet<string> = new Set(['ReferenceError', 'TypeError', 'AssertionError'])
/**
 * The error codes of calls that indicate a mistake in the application, because no fault causes
 * them.
 */
const MISTAKEN_CODES = new Set(['REQUEST_INVALID', 'REPLY_INVALID', 'REPLY_NOT_SENT'])

/** Length limits for a report: about four lines for an error, and one line for an SQL statement. */
const ERROR_LENGTH_MAX = 400
const STATEMENT_LENGTH_MAX = 100

/**
 * The statistics of one run. They are the source of its warnings, and of the summary of `explore`.
 */
export class RunStats implements HandlerObserver {
  readonly counts: Counts = new Map()
  /** The first occurrence of each mistake in the application, keyed by the mistake's name. */
  readonly mistakes = new Map<string, ExploreWarning>()
  /** Tentative warnings and hints about the test. Each counts only if no run clears it. */
  readonly suspicions: RunSuspicions
  /**
   * The first error of each handler and fake method. The report quotes the error if no call of that
   * name succeeded.
   */
  readonly firstErrors: RunSuspicions
  /** Called for each new mistake that fails a strict search. `bug` is the error of a handler or fake. */
  onMistake: ((mistake: ExploreWarning, bug?: Error) => void) | undefined
  /** Returns whether a fault has caused an error. */
  isInjected: (error: unknown) => boolean = () => false
  readonly #pids: readonly Pid[]
  readonly #strict: SimulationOptions['strict']
  /**
   * The `Flow` objects whose call statistics are still unread. Each keeps its whole node in memory.
   */
  readonly #flows = new Set<Flow>()
  readonly #nodes = new Map<Pid, ClusterNode>()
  #usedPresence = false
  /** The keys of the suspicions that no later event can clear, so they hold even for an aborted run. */
  readonly #certain = new Set<string>()
  readonly #bugs = new WeakSet<Error>()

  constructor(pids: readonly Pid[], seed: number, strict?: SimulationOptions['strict']) {
    this.#pids = pids
    this.#strict = strict
    this.suspicions = new RunSuspicions(seed)
    this.firstErrors = new RunSuspicions(seed)
  }

  count(subject: Subject, name: string, outcome: string, by = 1): void {
    count(this.counts, subject, name, outcome, by)
  }

  /** Returns whether the test has neither turned off `strict` nor allowed this name. */
  objectsTo(name: string): boolean {
    return this.#strict !== false && !allowedBy(this.#strict).includes(name)
  }

  /**
   * Records a mistake that the application and its test would easily miss, so even a standalone
   * simulation gives a hint.
   */
  noteHidden(mistake: ExploreWarning): void {
    this.#note(mistake)
    this.hint(mistake.name, mistake.problem, mistake.remedy)
  }

  /** Records a hint that holds even if the run fails, and may explain the failure. */
  hint(name: string, problem: string, remedy: string, key: string = name): void {
    this.#certain.add(key)
    this.suspicions.raise(key, () => ({ name, problem, remedy, isHint: true }))
  }

  /** Like `hint`, for a proof that a part of the test never ran. It fails a strict test at its end. */
  untested(name: string, problem: string, remedy: string): void {
    this.#certain.add(name)
    this.suspicions.raise(name, () => ({ name, problem, remedy }))
  }

  /**
   * Records a mistake if the error, or one of its first few causes, indicates a bug, as `TypeError`
   * does.
   */
  noteError(place: string, error: unknown, depth = 4): void {
    if (depth === 0 || !isError(error) || this.isInjected(error) || this.#bugs.has(error)) return
    // Recognise the errors of Jest's `expect` by `matcherResult`, because their name is generic.
    const type = 'matcherResult' in error ? 'AssertionError' : error.name
    if (!BUGS.has(type)) return this.noteError(place, error.cause, depth - 1)
    this.#bugs.add(error)
    const name = `${type} in ${place}`
    if (this.mistakes.has(name)) return
    const remedy = 'Fix that line: its caller takes the error for an ordinary failure'
    this.#note({ name, problem: describeThrown(error), remedy }, error)
  }

  /**
   * Records that a fake's method succeeded, which clears the hint that `statement` always fails.
   */
  succeeded(method: string, statement: string | undefined): void {
    if (statement !== undefined) this.suspicions.clear(`${method} ${statement}`)
  }

  /** Records an error thrown by a handler, or by a fake's method. */
  threw(place: string, error: unknown, statement?: string): void {
    this.noteError(place, error)
    if (this.isInjected(error)) return
    const problem = (): string => toText(error).replaceAll(/\s+/g, ' ').slice(0, ERROR_LENGTH_MAX)
    this.firstErrors.raise(place, () => ({ name: place, problem: problem(), remedy: '' }))
    if (statement === undefined) return
    this.suspicions.raise(`${place} ${statement}`, () => ({
      name: `${place} always fails for ${truncate(statement, STATEMENT_LENGTH_MAX)}`,
      problem: problem(),
      remedy: 'Fix the statement, or let the fake support it',
      isHint: true,
    }))
  }

  /** Starts to observe a new node, and releases the previous node with the same pid. */
  watch(node: ClusterNode): void {
    const former = this.#nodes.get(node.pid)
    if (former !== undefined) this.#release(former)
    this.#nodes.set(node.pid, node)
    const tallies = servicesOf(node)?.tallies as Tallies
    tallies.added.subscribe(({ type, name }) => {
      if (type !== 'rejected') return
      const problem = `node ${node.pid} got a value that does not match the schema`
      const remedy = 'Pass a `rejected` sink to see why, and fix the schema or the sender'
      this.#note({ name: `rejected by ${name}`, problem, remedy })
    })
  }

  dead(event: TraceEventOf<'dead'>): void {
    const { pid, to, reason } = event
    // `unknown-pid` is not a mistake if the receiver is a simulated node: the sender may have
    // removed it from its peers.
    if (!isUnsent(event) || (reason === 'unknown-pid' && this.#pids.includes(to))) return
    const mistake = { name: `${reason} message`, problem: `node ${pid} ${describeUnsent(event)}` }
    if (reason === 'self') this.#note({ ...mistake, remedy: 'Send it through withSelf(node)' })
    else if (reason === 'unknown-pid') this.#note({ ...mistake, remedy: 'Correct the pid' })
    else
      this.noteHidden({
        ...mistake,
        remedy: 'Send { pid, msg } with plain data, and limit batches by size',
      })
  }

  flowOpened(flow: unknown): void {
    const { meters } = flow as Flow
    this.#flows.add(flow as Flow)
    meters.failures.subscribe(({ meter: { name, lastError = '' }, code }) => {
      if (!MISTAKEN_CODES.has(code) || isLibraryCall(name)) return
      const remedy = 'Send plain data that matches the schema of the definition'
      this.#note({ name: `${code} in ${name}`, problem: lastError, remedy })
    })
  }

  returned(name = UNNAMED): void {
    if (!isLibraryCall(name)) this.count('handler', name, 'replies', 0)
  }

  replied(name = UNNAMED): void {
    if (!isLibraryCall(name)) this.count('handler', name, name === UNNAMED ? 'ok' : 'replies')
  }

  failed(name = UNNAMED, error: unknown): void {
    if (name === UNNAMED) this.count('handler', name, outcomeOf(error))
    if (!isLibraryCall(name)) this.threw(name, error)
  }

  /** Whether a node has used topics, presence or jobs so far. */
  get usesPresence(): boolean {
    return this.#usedPresence || [...this.#flows].some(usesPresence)
  }

  /**
   * Adds the nodes' own counters to `counts`, including those of crashed processes. Call it once.
   */
  readMeters(): void {
    for (const node of this.#nodes.values()) this.#release(node)
    for (const flow of this.#flows) this.#readFlow(flow)
  }

  /** Returns the first warning that fails this run, if it is the test's only run. */
  firstWarning(): ExploreWarning | undefined {
    return [...this.suspicions.all.values()].find(
      (one) => one && !one.isHint && this.objectsTo(one.name),
    )
  }

  /**
   * Emits the hints as process warnings. An aborted run cannot prove that something never happens,
   * so it emits its certain findings instead, which may explain its failure.
   *
   * @param withTest adds the test's name or location to a message
   */
  warn(isAborted: boolean, withTest: (text: string) => string): void {
    const shown = [...this.suspicions.all].filter(([key, one]) =>
      isAborted ? this.#certain.has(key) : one?.isHint,
    )
    for (const { name, problem, remedy } of findingsIn(new Map(shown)))
      if (this.objectsTo(name))
        systemEnvironment.warn?.(withTest(`${name}: ${problem}${remedy && `. ${remedy}`}`))
  }

  #release(node: ClusterNode): void {
    for (const flow of this.#flows)
      if (flow.mesh.incarnation === node.incarnation) this.#readFlow(flow)
    for (const { type, name, total } of servicesOf(node)?.tallies?.report() ?? []) {
      if ((type !== 'published' && type !== 'heard') || isLibraryCall(name)) continue
      // A NestJS server listens to its topic even if no client uses `fanOut`.
      if (total > 0 || !name.startsWith(NEST_PREFIX)) this.count('topic', name, type, total)
    }
  }

  #readFlow(flow: Flow): void {
    this.#flows.delete(flow)
    this.#usedPresence ||= usesPresence(flow)
    for (const stats of flow.meters.stats() ?? []) {
      const { side, name, succeeded, cancelled, running, waiting, errors } = stats
      if (isLibraryCall(name)) continue
      const outcomes = { ok: succeeded, cancelled, unfinished: running + waiting }
      for (const [outcome, by] of [...Object.entries(outcomes), ...errors])
        this.count(side === 'caller' ? 'caller' : 'handler', name, outcome, by)
    }
  }

  #note(mistake: ExploreWarning, bug?: Error): void {
    if (this.mistakes.has(mistake.name)) return
    this.mistakes.set(mistake.name, mistake)
    if (this.objectsTo(mistake.name)) this.onMistake?.(mistake, bug)
  }
}

/** Returns the names of the warnings and hints that the option `strict` accepts. */
export function allowedBy(strict: SimulationOptions['strict']): readonly string[] {
  return typeof strict === 'object' ? strict.allow : []
}

function usesPresence(flow: Flow): boolean {
  const { published = 0, presences = 0 } = flow.stats() ?? {}
  return published + presences > 0
}

/** Returns the outcome under which a failed call is counted: the error's code or name. */
export function outcomeOf(error: unknown): string {
  return textProperty(error, 'code') ?? textProperty(error, 'name') ?? 'Error'
}

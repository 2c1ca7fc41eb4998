/** Detects Promises, timers, channels and I/O of Node.js, which virtual time cannot control. */
import { createHook } from 'node:async_hooks'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { isHarmless, isNode, isOwn, stackLines, userLine } from './call-site.ts'
import { isForwarding } from './saved-references.ts'

interface NondeterminismSource {
  readonly what: (name: string) => string
  /** Matches the stack line of the Node.js function. The next line is its caller. */
  readonly entryPoint?: RegExp
  /**
   * Whether to report only direct calls from user code, because Node.js also creates such resources
   * itself.
   */
  readonly isDirect?: boolean
  readonly instead: string
}

const PROMISE: NondeterminismSource = {
  what: () => 'a Promise was created',
  instead:
    'subscribe to an Observable instead of awaiting, or use simulateAsync (async: true in ' +
    'a scenario)',
}
const TIMER: NondeterminismSource = {
  what: (name) => `${name} was called`,
  entryPoint: /[ .](setTimeout|setInterval|AbortSignal\.timeout) /,
  instead: "use RxJS's timer() or interval(), or the protocol's scheduler",
}
const MICROTASK: NondeterminismSource = {
  what: (name) => `${name} was called`,
  entryPoint: /[ .](setImmediate|nextTick|queueMicrotask) /,
  instead: "use RxJS's asapScheduler, or the protocol's scheduler",
}
const CHANNEL: NondeterminismSource = {
  what: () => 'a MessageChannel was created',
  isDirect: true,
  instead: 'use an RxJS Subject, with observeOn(asapScheduler) if it must be asynchronous',
}
const RANDOM: NondeterminismSource = {
  what: () => 'random bytes were generated',
  instead: "use Math.random() or the process's random(), which are derived from the seed",
}
const INPUT_OUTPUT: NondeterminismSource = {
  what: () => 'I/O was started',
  instead: "do it before the simulation starts, or use the process's simulated storage",
}

/**
 * Matches RxJS's timer providers in a stack. If one sets a real timer, it usually belongs to a
 * second copy of RxJS, because the library's copy runs on virtual time.
 */
const RXJS_PROVIDER = /[/\\]rxjs[/\\].*[/\\](interval|timeout)Provider\./
const SECOND_RXJS =
  'RxJS has set a real timer, usually because the protocol imports another copy of RxJS than ' +
  'rx-cluster does; check with npm ls rxjs, and install one version'

/**
 * The sources of nondeterminism, keyed by `async_hooks` resource type. Omits those of console
 * output.
 */
const SOURCES: Readonly<Record<string, NondeterminismSource>> = {
  PROMISE,
  Timeout: TIMER,
  Immediate: MICROTASK,
  TickObject: MICROTASK,
  Microtask: MICROTASK,
  MESSAGEPORT: CHANNEL,
  RANDOMBYTESREQUEST: RANDOM,
  FSREQCALLBACK: INPUT_OUTPUT,
  FSEVENTWRAP: INPUT_OUTPUT,
  STATWATCHER: INPUT_OUTPUT,
  GETADDRINFOREQWRAP: INPUT_OUTPUT,
  GETNAMEINFOREQWRAP: INPUT_OUTPUT,
  QUERYWRAP: INPUT_OUTPUT,
  PROCESSWRAP: INPUT_OUTPUT,
  PIPECONNECTWRAP: INPUT_OUTPUT,
  PIPESERVERWRAP: INPUT_OUTPUT,
  TCPWRAP: INPUT_OUTPUT,
  TCPCONNECTWRAP: INPUT_OUTPUT,
  TCPSERVERWRAP: INPUT_OUTPUT,
  UDPWRAP: INPUT_OUTPUT,
  WORKER: INPUT_OUTPUT,
}

/**
 * Reports the Promises, timers, channels and asynchronous I/O that user code starts from now on,
 * also through a reference that was saved earlier.
 *
 * Resources that Node.js or `console` creates are ignored. Resources that RxJS creates are
 * attributed to its caller.
 *
 * @param report must not throw
 * @returns a function that stops detection
 */
export function detectNondeterminism(report: (error: ClusterError) => void): () => void {
  const hook = createHook({
    init: (_id, type) => {
      const source = SOURCES[type]
      if (source === undefined) return
      const callSite = findCallSite(source)
      if (callSite === undefined) return
      const instead = callSite.isOfRxjs ? SECOND_RXJS : source.instead
      report(nondeterminismError(source.what(callSite.name), callSite.where, instead))
    },
  })
  hook.enable()
  return () => void hook.disable()
}

/** Returns the error for an operation that a simulation cannot replay deterministically. */
export function nondeterminismError(what: string, where: string, instead: string): ClusterError {
  const message = `${what} ${where}; a simulation cannot replay that: ${instead}`
  return new ClusterError('NONDETERMINISTIC', message)
}

/** The Node.js function that was called, and the stack line of its caller. */
interface CallSite {
  readonly name: string
  readonly where: string
  /** Whether a scheduler of RxJS has made the call. */
  readonly isOfRxjs: boolean
}

/**
 * Finds the user code that is creating a resource. Returns undefined if Node.js or this library
 * creates the resource, or if the call is harmless.
 */
function findCallSite({ entryPoint, isDirect }: NondeterminismSource): CallSite | undefined {
  const all = stackLines().filter((line) => !isForwarding(line))
  // Drop only the hook's own frames. `AsyncLocalStorage.run` may add `async_hooks` frames further
  // out.
  const isHook = (line = ''): boolean => line.includes('async_hooks')
  const lines = all.slice(all.findIndex((line, at) => isHook(line) && !isHook(all[at + 1])) + 1)
  if (isHarmless(lines)) return undefined
  // Ignore the calls that Node.js itself makes to these functions.
  const isEntry = (line: string, index: number): boolean =>
    entryPoint?.test(line) === true && !isNode(lines[index + 1])
  const at = entryPoint === undefined ? -1 : lines.findIndex(isEntry)
  if (entryPoint !== undefined && at < 0) return undefined
  if (isDirect === true && isNode(lines[0])) return undefined
  const innermost = lines.find((line) => !isNode(line))
  if (innermost === undefined || isOwn(innermost)) return undefined
  const where = userLine(lines)
  if (where === undefined) return undefined
  const name = entryPoint?.exec(lines[at] ?? '')?.[1] ?? ''
  return { name, where, isOfRxjs: RXJS_PROVIDER.test(innermost) }
}

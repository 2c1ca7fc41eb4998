/** Gives each simulated process its own `process.exit`, signals and listeners. */
import { EventEmitter } from 'node:events'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { TimedProcess } from '../time/microtask-queue.ts'
import type { Replacements } from '../time/replacements.ts'
import type { NativeTasks, Owner } from './native-tasks.ts'
import { realProcess } from './node-queues.ts'
import { ioError } from './refused-io.ts'

/**
 * Thrown to unwind the stack of a simulated process that has ended. For example, `process.exit`
 * must not return.
 */
export const EXITED: Error = Object.freeze(new Error('the simulated process has exited'))

const LISTENER_CALLS = `on once addListener prependListener prependOnceListener off removeListener
  removeAllListeners listeners rawListeners listenerCount emit`.split(/\s+/)

/** The actions that a simulated `process.exit`, `abort` or `kill` can trigger. */
export interface ProcessHost {
  crash(process: TimedProcess): void
  fail(error: Error): void
}

/** The events that Node.js emits on the real process, whichever simulated process is running. */
const OF_THE_RUNTIME =
  /^(unhandledRejection|rejectionHandled|uncaughtException.*|warning|(new|remove)Listener)$/

/** Calls a simulated process's listeners for `unhandledRejection` or `uncaughtException`. */
export type ErrorListeners = (
  process: TimedProcess,
  error: unknown,
  kind: 'rejection' | 'exception',
) => void

/** Replaces the methods of `process` that would affect the real process, which runs the test. */
export function isolateProcesses(
  replacements: Replacements,
  tasks: NativeTasks,
  host: ProcessHost,
): ErrorListeners {
  const emitters = new Map<Owner, EventEmitter>()
  const emitterOf = (owner: Owner): EventEmitter => {
    if (!emitters.has(owner)) emitters.set(owner, new EventEmitter())
    return emitters.get(owner) as EventEmitter
  }
  const refuse = (error: Error): never => {
    host.fail(error)
    throw error
  }
  const caller = (call: string): TimedProcess => {
    const { owner } = tasks
    if (typeof owner !== 'string') return owner
    const advice = 'call it from a simulated process, within world.as(pid, …)'
    return refuse(new ClusterError('INVALID_ARGUMENT', `the test called ${call}: ${advice}`))
  }
  const exit = (code: unknown = 0): never => {
    const owner = caller('process.exit')
    const listeners = emitterOf(owner).rawListeners('exit')
    emitterOf(owner).removeAllListeners('exit')
    for (const listener of listeners) listener.call(process, code)
    host.crash(owner)
    throw EXITED
  }
  const abort = (): never => {
    host.crash(caller('process.abort'))
    throw EXITED
  }
  const kill = (pid: number, signal: string | number = 'SIGTERM'): true => {
    if (pid !== process.pid) return refuse(ioError('process.kill was called for a real process'))
    const owner = caller('process.kill')
    if (signal === 0) return true
    owner.at(owner.nowMs, () => {
      const isHandled = signal !== 'SIGKILL' && emitterOf(owner).emit(String(signal), signal)
      if (!isHandled) host.crash(owner)
    })
    return true
  }
  for (const object of new Set([process, realProcess])) {
    for (const [key, call] of Object.entries({ exit, abort, kill }))
      replacements.replace(object, key, () => call)
    for (const key of LISTENER_CALLS) {
      replacements.around(object, key, (original, args) => {
        const { owner } = tasks
        const isReal =
          key === 'emit' && (typeof owner === 'string' || OF_THE_RUNTIME.test(String(args[0])))
        if (owner === 'outside' || isReal) return original()
        const emitter = emitterOf(owner)
        const result: unknown = Reflect.apply(Reflect.get(emitter, key) as never, emitter, args)
        return result === emitter ? object : result
      })
    }
  }
  return (owner, error, kind) => {
    const emitter = emitterOf(owner)
    const isRejection = kind === 'rejection' && emitter.listenerCount('unhandledRejection') > 0
    const event = isRejection ? 'unhandledRejection' : 'uncaughtException'
    tasks.as(owner, () => {
      try {
        emitter.emit(event, error)
      } catch {
        // Ignore a listener's error. The run has already failed with the original error.
      }
    })
  }
}

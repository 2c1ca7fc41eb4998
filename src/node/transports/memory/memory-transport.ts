/** The memory transport: frames within one process, for tests and for `inproc://`. */
import { checkArgument, withMethods } from '../../../common/model/check-arguments.ts'
import type { Transport } from '../../../common/ports/transport.ts'
import { MemoryBinding } from './memory-binding.ts'
import { MemoryConnection } from './memory-connection.ts'
import { MemoryNetwork } from './memory-network.ts'
import { type ScheduleTask, TaskQueue } from './task-queue.ts'

const MICROTASK = withMethods('an object with a microtask method', 'microtask')

/** Options for `memoryTransport`. */
export interface MemoryTransportOptions {
  /** Runs a task later, never synchronously. Usually `Environment.microtask`. */
  readonly microtask: ScheduleTask
  /**
   * The network whose endpoints the transport can reach. By default, the transport gets its own
   * network.
   */
  readonly network?: MemoryNetwork | undefined
}

/**
 * Creates an in-memory transport that uses no sockets, timers or randomness. Every hop takes one
 * microtask.
 *
 * With `lingerMs > 0`, every frame sent before `close` arrives. With 0, frames in transit are lost.
 * A binding is notified of every connection that ends. Keys are compared but not cryptographically
 * verified, because all callers run in this process.
 */
export function memoryTransport(options: MemoryTransportOptions): Transport {
  checkArgument('memoryTransport', 'options', options, MICROTASK)
  const queue = new TaskQueue(options.microtask)
  const network = options.network ?? new MemoryNetwork()
  return {
    name: 'memory',
    traits: { proves: 'keys' },
    bind: (endpoint, bindOptions, handler) =>
      new MemoryBinding(network, queue, { ...bindOptions, endpoint }, handler),
    connect: (endpoint, connectOptions, handler) =>
      new MemoryConnection(network, queue, { ...connectOptions, endpoint }, handler),
  }
}

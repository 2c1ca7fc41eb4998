/**
 * The per-connection rate limits of a receiver. Message data is limited separately, by flow
 * control.
 */
import type { ConnectionId } from '../../common/ports/transport.ts'
import { ConnectionBudget } from './connection-budget.ts'

/**
 * The byte rate allowed per connection. A well-behaved caller sends little more than its PROOF,
 * which is 60 KiB for 700 nodes.
 */
const BYTES_PER_SECOND = 256 * 1024
/** Allows a burst of 512 KiB, which is less than 10 ms of work. */
const BURST_MS = 2_000

/** The fixed overhead charged for each control frame, in addition to its size. */
export const FRAME_COST_BYTES = 64

/** The rate limiters for all connections of one receiver. */
export class ReceiverBudgets {
  /**
   * Limits the bytes of control frames and their answers. Decoding 1,024 pids takes 1 ms, a 10-byte
   * PING can trigger 40 KB of rejections, and unread answers stay in memory.
   */
  readonly control = new ConnectionBudget({ perSecond: BYTES_PER_SECOND, burstMs: BURST_MS })
  /**
   * Limits the bytes of ACK frames that repeat rejections in answer to DATA. It is separate from
   * `control`, so that a connection over this limit still gets its PONG.
   */
  readonly rejections = new ConnectionBudget({ perSecond: BYTES_PER_SECOND, burstMs: BURST_MS })
  /**
   * Limits malformed frames, because creating the error costs more than handling a frame. A
   * well-behaved caller sends none.
   */
  readonly malformed = new ConnectionBudget({ perSecond: 10, burstMs: 3_200 })
  /** Limits the answers to frames that arrive before HELLO, or without a session. */
  readonly unexpected = new ConnectionBudget({ perSecond: 1, burstMs: 0 })

  forget(connection: ConnectionId): void {
    this.control.forget(connection)
    this.rejections.forget(connection)
    this.malformed.forget(connection)
    this.unexpected.forget(connection)
  }
}

/** What one connection can cost a receiver, apart from the entries of its sessions. */
import type { ConnectionId } from '../../common/ports/transport.ts'
import { ConnectionBudget } from './connection-budget.ts'

/** The PROOF of 700 nodes has 60 KiB; a correct connection sends little more than that. */
const BYTES_PER_SECOND = 256 * 1024
/** 512 KiB at once: less than 10 ms of work. */
const BURST_MS = 2_000

/** What a small frame costs, in bytes of a list. */
export const FRAME_COST_BYTES = 64

/** The budgets of all connections. */
export class ReceiverBudgets {
  /**
   * The bytes of control frames and of the answers to them: a list of 1,024 pids takes 1 ms to
   * decode, a PING of 10 bytes may ask for 40 KB of rejections, and what is not read stays in
   * memory.
   */
  readonly control = new ConnectionBudget({ perSecond: BYTES_PER_SECOND, burstMs: BURST_MS })
  /**
   * The bytes of ACK frames that repeat rejections, in answer to DATA. A budget of their own: a
   * connection whose ACK has to wait still gets its PONG.
   */
  readonly rejections = new ConnectionBudget({ perSecond: BYTES_PER_SECOND, burstMs: BURST_MS })
  /** Malformed frames: the error of each takes longer than the frame. A correct one sends none. */
  readonly malformed = new ConnectionBudget({ perSecond: 10, burstMs: 3_200 })
  /** Answers to frames that need a HELLO or a session before them. */
  readonly unexpected = new ConnectionBudget({ perSecond: 1, burstMs: 0 })

  forget(connection: ConnectionId): void {
    this.control.forget(connection)
    this.rejections.forget(connection)
    this.malformed.forget(connection)
    this.unexpected.forget(connection)
  }
}

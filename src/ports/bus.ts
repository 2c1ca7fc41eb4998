/** The optional port of a transport whose server can pass one message to many nodes. */
import type { Pid } from '../model/pid.ts'

/** The callbacks of a subscription. Each is called from a task of its own. */
export interface BusHandler {
  /** @param from proven as far as the transport proves pids @param bytes lent for the call */
  message(from: Pid, bytes: Uint8Array): void
  /** The server has the subscription: at first, and again after each loss of the connection. */
  subscribed(): void
}

/**
 * Publish and subscribe for one node, at most once, and in each publisher's order across subjects.
 * A subject has tokens of `A-Z a-z 0-9 _ - %` between dots. A node receives its own messages too.
 */
export interface Bus {
  /** The size of the largest message; at least 16 KiB. */
  readonly maxBytes: number
  /** Copies the bytes. @returns why they were not sent, if so: no connection, or a full buffer */
  publish(subject: string, bytes: Uint8Array): string | undefined
  /** @param pattern `*` stands for one token, a final `>` for one or more @returns unsubscribes */
  subscribe(pattern: string, handler: BusHandler): () => void
}

/** Returns any text as one token of a subject. */
export function tokenOf(text: string): string {
  return text.replace(/[^\w-]+/g, (run) => Buffer.from(run).toString('hex').replace(/../g, '%$&'))
}

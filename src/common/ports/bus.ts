/**
 * The publish/subscribe interface of a transport whose server can fan one message out to many
 * nodes. It is optional for a transport.
 */
import type { Pid } from '../model/pid.ts'

/** The callbacks of a bus subscription. Each one is called in a separate task. */
export interface BusHandler {
  /**
   * Called for each message.
   *
   * @param from the publisher, authenticated to the extent that the transport authenticates pids
   * @param bytes valid only during the call
   */
  message(from: Pid, bytes: Uint8Array): void
  /** Called when the server has registered the subscription, and again after each reconnection. */
  subscribed(): void
}

/**
 * Publish and subscribe for one node. Messages are delivered at most once, and in each publisher's
 * order across all subjects. A subject consists of dot-separated tokens made of
 * `A-Z a-z 0-9 _ - %`. A node also receives its own messages.
 */
export interface Bus {
  /** The maximum message size in bytes, which is at least 16 KiB. */
  readonly maxBytes: number
  /** @internal Why the bus is disconnected from its server, or undefined while it is connected. */
  readonly outage?: string | undefined
  /**
   * Publishes a copy of the bytes.
   *
   * @returns the reason if the message was not sent, such as a lost connection or a full buffer
   */
  publish(subject: string, bytes: Uint8Array): string | undefined
  /**
   * Subscribes to the subjects that match a pattern.
   *
   * @param pattern `*` matches one token, and a final `>` matches one or more
   * @returns a function that unsubscribes
   */
  subscribe(pattern: string, handler: BusHandler): () => void
}

/** Percent-encodes a text, so that it can be used as one token of a subject. */
export function tokenOf(text: string): string {
  return text.replace(/[^\w-]+/g, (run) => Buffer.from(run).toString('hex').replace(/../g, '%$&'))
}

/** One connection in memory: frames both ways between the dialing end and the listening end. */
import type { Frame } from '../../../common/ports/transport.ts'
import type { TaskQueue } from './task-queue.ts'

/**
 * The callbacks through which one end of a pipe receives frames and learns that the pipe has
 * closed.
 */
export interface PipeEnd {
  readonly queue: TaskQueue
  readonly maxPartBytes: number
  onFrame(frame: Frame): void
  /** Called once, when the pipe closes. This is the last callback. */
  onClosed(reason: string): void
}

/**
 * An in-memory connection.
 *
 * Frames are copied when sent, so a receiver can modify the bytes without affecting the sender, or
 * the other receivers of a broadcast.
 */
export class MemoryPipe {
  /** The endpoint that the dialing end connected to. */
  readonly endpoint: string
  readonly #dialer: PipeEnd
  readonly #listener: PipeEnd
  /** Called synchronously when the pipe closes. */
  readonly #onClosed: (pipe: MemoryPipe) => void
  #isOpen = true
  #dropsToListener = false
  #dropsToDialer = false

  constructor(
    endpoint: string,
    ends: { readonly dialer: PipeEnd; readonly listener: PipeEnd },
    onClosed: (pipe: MemoryPipe) => void,
  ) {
    this.endpoint = endpoint
    this.#dialer = ends.dialer
    this.#listener = ends.listener
    this.#onClosed = onClosed
  }

  toListener(frame: Frame): void {
    const { queue, maxPartBytes } = this.#listener
    if (!this.#accepts(frame, maxPartBytes)) return
    const copy = copyOf(frame)
    queue.enqueue(() => {
      if (!this.#dropsToListener) this.#listener.onFrame(copy)
    })
  }

  toDialer(frame: Frame): void {
    const { queue, maxPartBytes } = this.#dialer
    if (!this.#accepts(frame, maxPartBytes)) return
    const copy = copyOf(frame)
    queue.enqueue(() => {
      if (!this.#dropsToDialer) this.#dialer.onFrame(copy)
    })
  }

  /**
   * Closes the pipe from the dialer's end. Frames to the dialer are dropped. Frames to the listener
   * are also dropped unless `lingerMs > 0`.
   */
  closeFromDialer(lingerMs: number): void {
    this.#dropsToDialer = true
    this.#dropsToListener ||= lingerMs <= 0
    this.#close('closed')
  }

  /**
   * Closes the pipe from the listener's end. Frames to the listener are dropped. Frames to the
   * dialer are also dropped unless `lingerMs > 0`.
   */
  closeFromListener(lingerMs: number): void {
    this.#dropsToListener = true
    this.#dropsToDialer ||= lingerMs <= 0
    this.#close(`${this.endpoint} closed the connection`)
  }

  /** Closes the pipe. Frames in transit are lost in both directions. */
  sever(reason: string): void {
    this.#dropsToListener = true
    this.#dropsToDialer = true
    this.#close(reason)
  }

  #accepts(frame: Frame, maxPartBytes: number): boolean {
    if (!this.#isOpen || frame.length === 0) return false
    if (frame.every((part) => part.byteLength <= maxPartBytes)) return true
    this.sever(`a frame part was larger than ${maxPartBytes} bytes`)
    return false
  }

  #close(reason: string): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#onClosed(this)
    this.#listener.queue.enqueue(() => this.#listener.onClosed(reason))
    this.#dialer.queue.enqueue(() => this.#dialer.onClosed(reason))
  }
}

function copyOf(frame: Frame): Frame {
  return frame.map((part) => new Uint8Array(part))
}

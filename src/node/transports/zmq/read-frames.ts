/** Reads the frames of a socket until the socket is closed. */
import type { Dealer, Router } from 'zeromq'
import { TASK_MS_MAX } from '../../../common/ports/environment.ts'
import { threadShareOf } from '../../../common/ports/facilities/thread-share.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { systemEnvironment } from '../../../common/runtime/system.ts'

/**
 * If `receive` takes longer than this, it really waited and other tasks ran. A frame that has
 * already arrived resolves sooner.
 */
const RESOLVE_MS_MAX = 1
/** The limits for a group of frames that are handled in one task. */
const GROUP_FRAMES_MAX = 32
const GROUP_BYTES_MAX = 16 * 1024

/**
 * Calls `onFrame` for every message of a socket.
 *
 * A part over 128 bytes is not copied: it is a view of a buffer of libzmq, which may hold 8 KiB for
 * a part of 200 bytes. Nothing writes to that buffer again, but a kept part keeps all of it alive.
 * A receiver therefore decodes at once, and copies what it keeps. Parts over 8 KiB own their
 * memory.
 *
 * @param onFrame must not throw
 * @param groups whether to handle small frames that have already arrived in one task, so that their
 *   replies share a frame. Otherwise, pipelined requests that were split once would never be
 *   batched again.
 * @returns a promise that resolves when the socket is closed
 */
export async function readFrames(
  socket: Dealer | Router,
  onFrame: (parts: Buffer[]) => void,
  groups: boolean = false,
): Promise<void> {
  const thread = threadShareOf(systemEnvironment)
  let startMs = runtime.nowMs()
  for (;;) {
    let frames: Buffer[][]
    try {
      // Start timing after this call, because it synchronously copies a waiting frame, which may
      // take long.
      const received = socket.receive()
      const calledMs = runtime.nowMs()
      frames = [await received]
      const receivedMs = runtime.nowMs()
      // Restart the time slice after a real wait, so that other tasks' time does not make this loop
      // yield before the frames that are waiting.
      if (receivedMs - calledMs > RESOLVE_MS_MAX) startMs = receivedMs
      if (groups) await addWaiting(socket, frames)
    } catch {
      return
    }
    for (const parts of frames) {
      thread.enter()
      onFrame(parts)
      // Send the replies before reading the next frame, because a read takes as long as sending
      // them.
      if (parts === frames.at(-1)) await drainMicrotasks()
      if (runtime.nowMs() - startMs < TASK_MS_MAX) continue
      await new Promise<void>((resolve) => thread.defer(resolve))
      startMs = runtime.nowMs()
    }
  }
}

async function addWaiting(socket: Dealer | Router, frames: Buffer[][]): Promise<void> {
  let bytes = 0
  for (const parts of frames) {
    for (const part of parts) bytes += part.length
    if (frames.length >= GROUP_FRAMES_MAX || bytes >= GROUP_BYTES_MAX || !socket.readable) return
    frames.push(await socket.receive())
  }
}

function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => runtime.nextTick(resolve))
}

/** Waits until the event loop has run timers and I/O once. */
export function nextIteration(): Promise<void> {
  return new Promise((resolve) => void runtime.setImmediate(resolve))
}

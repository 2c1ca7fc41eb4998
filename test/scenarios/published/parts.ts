/** What the protocols with published errors share. */
import * as rx from 'rxjs'
import type { Mailbox, Pid } from '../../../src/index.ts'
import type { Local, TraceEvent } from '../../../src/testing.ts'

export type Edition = 'published' | 'corrected'

/** The options that the manual advises for a protocol that relies on neither links nor time. */
export const ADVISED = {
  envelopeFaults: true,
  timingFaults: true,
}

/** Gives a mailbox the type of a protocol's messages. */
export function wire<Message>({ inbox, outbox }: Mailbox) {
  return {
    received: inbox.pipe(rx.map(({ pid, msg }) => ({ from: pid, msg: msg as Message }))),
    send: (pid: Pid, msg: Message) => outbox.next({ pid, msg }),
  }
}

/** Returns an object whose changes survive a crash at once. */
export function stable<State>({ storage }: Local, initial: State): State {
  if (!storage.has('state')) storage.set('state', initial)
  return storage.get('state') as State
}

/** Acts on each value of a stream, and emits nothing. */
export function on<T>(source: rx.Observable<T>, act: (value: T) => void): rx.Observable<never> {
  return source.pipe(rx.tap(act), rx.ignoreElements())
}

/** Emits again and again, each time after a random wait between `ms` and twice that. */
export function timeouts({ random }: Local, ms: number): rx.Observable<unknown> {
  return rx.defer(() => rx.timer(ms * (1 + random()))).pipe(rx.repeat())
}

/** Returns the numbers from 1 to `last`. */
export function upTo(last: number): number[] {
  return Array.from({ length: last }, (_, index) => index + 1)
}

/** Draws a number from 1 to `last`. */
export function draw(random: () => number, last: number): number {
  return 1 + Math.floor(random() * last)
}

/** What a register reports. Its values only rise, and a read without a value has failed. */
export type RegisterOutput =
  | { type: 'written'; value: number }
  | { type: 'reading'; id: number }
  | { type: 'read'; id: number; value: number | undefined }
  | { type: 'recovered' }

/** Checks that a read returns at least the value that was written before it began. */
export function freshReads(trace: rx.Observable<TraceEvent<RegisterOutput>>) {
  const floors = new Map<number, number>()
  let written = 0
  return trace.pipe(
    rx.filter((event) => event.type === 'output'),
    rx.mergeMap(({ value: output }) => {
      if (output.type === 'written') written = Math.max(written, output.value)
      if (output.type === 'reading') floors.set(output.id, written)
      if (output.type !== 'read') return []
      const floor = floors.get(output.id) ?? 0
      const isFresh = output.value !== undefined && output.value >= floor
      return isFresh ? [] : [`read ${output.value ?? 'nothing'} after the write of ${floor}`]
    }),
  )
}

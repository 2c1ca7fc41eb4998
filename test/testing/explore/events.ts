/** Trace events and plans, written by hand. */
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import type { ReceivedEvent, SentEvent, TraceEvent } from '../../../src/node/recording/trace-event.ts'
import { type Plan, parsePlan } from '../../../src/testing/explore/shared/plan.ts'

const incarnation = 'i' as Incarnation
let lastMsgId = 0

export const sent = (atMs: number, pid: number, to: number, msg: unknown, more: Partial<SentEvent> = {}) =>
  ({ atMs, type: 'sent', pid, to, msgId: ++lastMsgId, msg, ...more }) as SentEvent
export const arrival = ({ pid: from, to: pid, ...rest }: SentEvent, atMs = rest.atMs + 1): ReceivedEvent =>
  ({ ...rest, atMs, type: 'received', from, pid, incarnation })
export const hit = ({ pid: from, to, msgId, atMs }: SentEvent, text: string): TraceEvent =>
  ({ atMs: atMs + 1, type: 'fault', fault: text, envelope: { from, to, msgId, incarnation } })
/** A send, and its arrival a millisecond later. */
export function delivered(...args: Parameters<typeof sent>): [SentEvent, ReceivedEvent] {
  const event = sent(...args)
  return [event, arrival(event)]
}
export const fault = (atMs: number, text: string): TraceEvent => ({ atMs, type: 'fault', fault: text })
export const timer = (atMs: number, pid: number): TraceEvent => ({ atMs, type: 'timer', pid })
export const output = (atMs: number, pid: number, value: unknown): TraceEvent => ({ atMs, type: 'output', pid, value })
export const started = (atMs: number, pid: number): TraceEvent => ({ atMs, type: 'started', pid, incarnation })
export const crashed = (atMs: number, pid: number): TraceEvent => ({ atMs, type: 'crashed', pid })
export const call = (atMs: number, pid: number, name: string, more: object = {}): TraceEvent =>
  ({ atMs, type: 'call', pid, name, args: [], ...more })

/** Returns the events of so many rounds, which are 10 ms apart from 10 ms on. */
export const rounds = (count: number, round: (atMs: number, index: number) => TraceEvent | readonly TraceEvent[]) =>
  Array.from({ length: count }, (_, index) => round(10 * (index + 1), index)).flat()

/** Returns a plan of three nodes and one second, unless these parts say otherwise. */
export const planOf = (parts = ''): Plan => parsePlan(`seed 1; peers 3; until 1000; ${parts}`)

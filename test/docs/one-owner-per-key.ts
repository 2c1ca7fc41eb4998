/** A recipe that the manual printed up to 0.10.0. It can undo updates, but released programs rely on what it does keep. */
import * as rx from 'rx-cluster'
import { ignoreElements, merge, of, switchMap } from 'rxjs'
import { z } from 'zod'

// A subject cannot be turned back into its text, so the value has the name.
const State = z.object({ name: z.string(), readings: z.record(z.string(), z.number()) })
const Report = rx.defineRequest({ name: 'report', request: State, reply: z.boolean() })
export const Devices = rx.defineTopic({ name: 'devices', value: State, retain: 1 })

export function deviceStates(node: rx.ClusterNode) {
  const devices = rx.retainedMap(node, Devices)
  // No await between the read and the write: another report could come between them.
  function accept({ name, readings }: z.infer<typeof State>): boolean {
    const subject = rx.subjectToken(name)
    const known = devices.values.get(subject)
    const knowsAll = devices.complete && devices.unreached.length === 0 && !devices.rejected.has(subject)
    if (known === undefined && !knowsAll) return false
    rx.publishOne(node, Devices, subject, { name, readings: { ...known?.readings, ...readings } })
    return true
  }
  const reports = rx.handle(node, Report, ({ msg }) => of(accept(msg)), { offer: true, until: node.closing })
  return merge(devices, devices.whenComplete().pipe(switchMap(() => reports))).pipe(ignoreElements())
}

/** Replies false if the device's state may exist, but cannot be read now. Send the report again later. */
export function report(node: rx.ClusterNode, name: string, readings: Record<string, number>) {
  return rx.request(node, rx.oneOf({ key: name }), Report, { name, readings })
}

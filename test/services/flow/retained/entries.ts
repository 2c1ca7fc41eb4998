/** Hand-made entries, and a host that notes what its feeds do. */
import type { Incarnation } from '../../../../src/common/model/envelope.ts'
import type { Entry } from '../../../../src/services/flow/retained/history/entry.ts'
import type { FeedHost } from '../../../../src/services/flow/retained/feeds/feed.ts'
import { History, type Retention } from '../../../../src/services/flow/retained/history/history.ts'
import type { Listener, TopicMessage } from '../../../../src/services/flow/topics/topic-carrier.ts'

export const processOf = (pid: number) => `process ${pid}` as Incarnation

/** It counts as 513 bytes. */
export function entry(pid: number, stamp: number, previous = 0, parts: Partial<Entry> = {}): Entry {
  const cell = { memory: new Uint8Array(1), start: 0, end: 1 }
  return {
    pid,
    incarnation: processOf(pid),
    subject: 'a',
    stamp,
    previous,
    isTombstone: false,
    bornMs: 0,
    cell,
    ...parts,
  }
}

/** Node 1, beside the keepers 2 and 3. */
export function hostOf(limits: Partial<Retention> = {}) {
  const retention = { count: 10, bytes: 100_000, ageMs: 60_000, ...limits }
  const history = new History(retention)
  return {
    self: { pid: 1, incarnation: processOf(1) },
    retention,
    history,
    everPrefetched: new WeakSet(),
    keepers: new Map([2, 3].map((pid) => [pid, processOf(pid)])),
    entriesOf: () => [...history.subjects()].flatMap((subject) => history.of(subject, 0)),
    schedule: () => {},
    emit: (listeners, { stamp }, replayed) => {
      for (const one of listeners) one.next({ msg: stamp, replayed } as TopicMessage)
    },
    tell: (listeners, visit) => listeners.forEach(visit),
  } satisfies FeedHost
}

/** `take` returns the stamps and reports since its last call. A replayed stamp is in parentheses. */
export function listenerOf(): Listener & { take(): string } {
  const heard: string[] = []
  return {
    next: ({ msg, replayed }) => heard.push(replayed ? `(${msg})` : `${msg}`),
    missed: ({ pid, reason }) => heard.push(`${reason}:${pid}`),
    ready: () => heard.push('ready'),
    take: () => heard.splice(0).join(' '),
  }
}

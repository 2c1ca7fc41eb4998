/** An application with one owner per key, presence and a job. */
import { NEVER, type Observable, finalize, of, startWith } from 'rxjs'
import { z } from 'zod'
import * as rx from '../../../../src/index.ts'
import type { Replica } from '../deployment.ts'

export const anything = z.any()
export const Counts = rx.defineTopic({ name: 'counts', value: anything, retain: 1 })
export const News = rx.defineTopic({ name: 'news', value: anything })
export const Online = rx.definePresence({ name: 'online', value: anything })
export const Add = rx.defineRequest({ name: 'add', request: anything, reply: anything })
export const KEYS = Array.from({ length: 40 }, (_, index) => `key-${index}`)

/** Subscribes as that process. */
export function record<T>({ process, node }: Replica, source: (node: rx.ClusterNode) => Observable<T>) {
  const result = { values: [] as T[], error: undefined as rx.ClusterError | undefined }
  process.runAs(() =>
    source(node).subscribe({ next: (value) => result.values.push(value), error: (error) => (result.error = error) }),
  )
  return result
}

export const add = (from: Replica, key: string) => record(from, (node) => rx.request(node, rx.oneOf({ key }), Add, key))

export class Shop {
  /** The host of each start of the job. */
  readonly starts: number[] = []
  readonly running = new Set<number>()
  readonly maps = new Map<Replica, { complete: boolean; values: ReadonlyMap<string, number> }>()
  readonly online = new Map<Replica, number>()

  job(node: rx.ClusterNode, host: number, name = 'invoices') {
    return rx.onOneNode(node, name, () => {
      this.starts.push(host)
      this.running.add(host)
      return NEVER.pipe(finalize(() => this.running.delete(host)))
    })
  }

  readonly main = (node: rx.ClusterNode, replica: Replica) => {
    const counts = rx.retainedMap(node, Counts)
    this.maps.set(replica, counts)
    counts.subscribe()
    const increment = ({ msg: key }: { msg: string }) => {
      rx.publishOne(node, Counts, key, (counts.values.get(key) ?? 0) + 1)
      return of(replica.host)
    }
    counts.whenComplete().subscribe(() => rx.handle(node, Add, increment, { offer: true }).subscribe())
    NEVER.pipe(startWith(1), rx.track(node, Online, `${replica.host}`)).subscribe()
    rx.presenceList(node, Online).subscribe(({ length }) => this.online.set(replica, length))
    this.job(node, replica.host).subscribe()
  }

  totalOf(replica: Replica): number {
    return [...this.maps.get(replica)!.values.values()].reduce((sum, count) => sum + count, 0)
  }
}

/** A pool of workers, and calls at a given rate, for the tests of overload. */
import { timer } from 'rxjs'
import * as rx from '../../../src/index.ts'
import type { World } from '../../../src/testing.ts'
import { type On, type Seen, Work, upTo } from './cluster.ts'

/** Work that takes as long as its request says, and goes on after a cancellation as a promise does. */
export function pool(on: On, pids: number[], concurrency: number) {
  const started: number[] = []
  const work = ({ msg: ms }: rx.Envelope<number>) => {
    started.push(ms)
    // oxlint-disable-next-line unicorn/no-thenable
    const promise: unknown = { then: (resolve: (value: number) => void) => void timer(ms).subscribe(resolve) }
    return promise as PromiseLike<number>
  }
  for (const pid of pids) on(pid, (node) => rx.handle(node, Work, work, { offer: true, concurrency }))
  return started
}

export const ask = (on: On, pid: number, ms: number, options?: rx.DefinedRequestOptions) =>
  on(pid, (node) => rx.request(node, rx.oneOf(), Work, ms, options), 0)

/** Makes calls at an even rate. */
export function offer<T>(world: World, perSecond: number, forMs: number, call: (index: number) => Seen<T>) {
  return upTo((perSecond * forMs) / 1_000).map((index) => {
    const seen = call(index)
    world.run(1_000 / perSecond)
    return seen
  })
}

export const count = (calls: Seen<unknown>[], end: string) => calls.filter((one) => one.end === end).length

/** A request to a service that waits for its next retry while its node closes. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { type Observable, identity, takeUntil } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { simulateAsync } from '../../../src/testing.ts'
import { Work } from '../flow/cluster.ts'

const OPTIONS = { timeoutMs: 100, retry: { count: 3, baseMs: 20_000, jitter: 0 } }

describe.each([
  ['oneOf()', rx.oneOf()],
  ['a key', rx.oneOf({ key: 'a' })],
  ['the own pid', 1],
])('a request to %s', (_, target) => {
  /** Returns what happens at the close, during a second of clean-up, and until the backoff has ended. */
  async function eventsAtClose(
    limit: (call: Observable<unknown>, node: rx.ClusterNode) => Observable<unknown>,
  ) {
    const events: string[] = []
    const storage = new AsyncLocalStorage<string>()
    await simulateAsync({ peers: 2, connected: true }, async (world) => {
      world.as(1, (node) =>
        storage.run('the caller', () =>
          limit(rx.request(node, target, Work, 0, OPTIONS), node).subscribe({
            error: ({ code }) => events.push(`${code} for ${storage.getStore()}`),
            complete: () => events.push('complete'),
          }),
        ),
      )
      await world.sleep(1_000)
      world.as(1, (node) => void node.close().then(() => events.push('resolved')))
      await world.sleep(1_000)
      events.push('cleaned up')
      await world.sleep(OPTIONS.retry.baseMs)
    })
    return events
  }

  // An earlier error would end a process that does not catch it, in the middle of its clean-up.
  it('fails only at the end of its backoff, in its own context', async () => {
    expect(await eventsAtClose(identity)).toEqual([
      'resolved',
      'cleaned up',
      'CLOSED for the caller',
    ])
  })

  it('ends quietly with takeUntil(node.closed)', async () => {
    const events = await eventsAtClose((call, node) => call.pipe(takeUntil(node.closed)))
    expect(events).toEqual(['complete', 'resolved', 'cleaned up'])
  })
})

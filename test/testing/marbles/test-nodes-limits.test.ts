/** What `testNodes` cannot run. */
import { asapScheduler, firstValueFrom, observeOn, repeat, timeout, timer } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { defineRequest, defineStream, handle, observe, request, serve } from '../../../src/index.ts'
import { fileStorage, openStore } from '../../../src/raft.ts'
import { testNodes } from '../../../src/testing.ts'
import { allowWarnings, takeUnexpectedWarnings } from '../../support/warnings.ts'

it('each async handler causes one warning', () => {
  const Price = defineRequest({ name: 'price', request: z.null(), reply: z.number() })
  const Ticks = defineStream({ name: 'ticks', request: z.null(), value: z.number() })
  const scheduler = new TestScheduler(() => {})
  scheduler.run(() => {
    const [web, worker] = testNodes(scheduler, 2, { idleMs: 0 })
    handle(worker, Price, async () => 4).subscribe()
    serve(worker, Ticks, async function* () {}).subscribe()
    for (const _ of [1, 2]) request(web, 2, Price, null).subscribe({ error: () => {} })
    observe(web, 2, Ticks, null).subscribe({ error: () => {} })
  })
  expect(takeUnexpectedWarnings().map((text) => /"(\w+)" is async.*simulateAsync/.exec(text)?.[1])).toEqual(['price', 'ticks'])
})

const asapTurn = () => firstValueFrom(timer(0, asapScheduler).pipe(timeout(1)))

it('a store ends the run with advice, and closes', async () => {
  allowWarnings(/storage is still open/)
  const scheduler = new TestScheduler(() => {})
  let store!: ReturnType<typeof openStore>
  const open = () => (store = openStore(testNodes(scheduler, 1)[0], { group: 'flags', members: [1], storage: fileStorage(tempFolder()) }))
  expect(() => scheduler.run(open)).toThrow('use simulate')
  expect(await asapTurn()).toBe(0)
  await expect(firstValueFrom(store.put('a', 1))).rejects.toMatchObject({ code: 'CLOSED' })
  await store.close()
})

it.each([1, Infinity])('asap work that the closing causes %d times runs, and leaves the scheduler to later tests', async (count) => {
  const scheduler = new TestScheduler(() => {})
  let hasRun = false
  scheduler.run(() => testNodes(scheduler, 1, { idleMs: 0 })[0].closed.pipe(observeOn(asapScheduler), repeat(count)).subscribe(() => (hasRun = true)))
  expect([hasRun, await asapTurn()]).toEqual([true, 0])
})

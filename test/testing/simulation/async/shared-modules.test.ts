/** What the modules of an application share between runs and between files. */
import { runInThisContext } from 'node:vm'
import { expect, it } from 'vitest'
import { fake, simulateAsync } from '../../../../src/testing.ts'

it.each(['a fake', 'process 1'])('reports that %s waits for the promise of a fake of an earlier run', async (waiter) => {
  let lock: Promise<never> | undefined
  const db = fake('db', () => ({
    hold: () => void (lock = new Promise(() => {})),
    wait: async () => await lock,
  }))
  const run = (protocol: () => Promise<unknown>) => simulateAsync({ peers: 1, protocol }, (world) => world.sleep(100))
  await run(() => db.hold())
  const wait = waiter === 'a fake' ? () => db.wait() : async () => await lock
  await expect(run(async () => void wait())).rejects.toThrow(`${waiter} is stalled: it waits for a promise that an earlier run left pending`)
})

it('two files with one name have random numbers of their own', async () => {
  const [first, second] = ['a', 'b'].map((folder) => runInThisContext('() => Math.random()', { filename: `/app/${folder}/index.js` }))
  const drawsAfter = (count: number) =>
    simulateAsync({ peers: 1 }, async (world) => {
      await world.sleep(1)
      return world.as(1, () => [Array.from({ length: count }, first)[0], second()])
    })
  const draws = await drawsAfter(1)
  expect(draws[0]).not.toBe(draws[1])
  expect(await drawsAfter(5)).toEqual(draws)
})

/** The import of "Waiting for listeners" ends with an error unless all its rows are heard. */
import { readFileSync } from 'node:fs'
import * as rx from 'rx-cluster'
import { simulateAsync } from 'rx-cluster/testing'
import { takeWhile } from 'rxjs'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'

const Rows = rx.defineTopic({ name: 'rows', value: z.number() })
const ROWS = Array.from({ length: 3_000 }, (_, index) => index)
const fences = fencesOf(readFileSync(absolute('docs/services/topics.md'), 'utf8'))
const { body } = fences.find((fence) => fence.body.includes('await whenPublished'))!
const runImport = new Function(
  '{ publishOne, whenPublished }, node, Rows, rows',
  `return (async () => {\n${body}\n})()`,
)

/** Imports on node 1, which has had an unheard message before. Node 2 listens to some of the rows. */
async function outcomeOf(wanted: number) {
  let [heard, outcome] = [0, 'open']
  await simulateAsync({ peers: 2, connected: true }, async (world) => {
    world.as(1, (node) => rx.publishOne(node, Rows, 'row', -1))
    await world.sleep(100)
    world.as(2, (node) =>
      rx
        .listen(node, Rows)
        .pipe(takeWhile(() => ++heard < wanted))
        .subscribe(),
    )
    await world.sleep(100)
    world.as(1, (node) =>
      runImport(rx, node, Rows, ROWS).then(
        () => (outcome = 'done'),
        (error: Error) => (outcome = error.message),
      ),
    )
    await world.sleep(2_000)
  })
  return [outcome, heard]
}

it('finishes if its listener stays', async () => {
  expect(await outcomeOf(Infinity)).toEqual(['done', 3_000])
})

it('names the first batch that nobody has heard', async () => {
  expect(await outcomeOf(1_000)).toEqual(['rows from 1000 on may be missing', 1_000])
})

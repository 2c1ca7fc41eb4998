/** A member on a bus warns of a presence or a retained topic that it loads anew for each read. */
import { type Observable, of, take } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { News, type On, Online, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'
import { warningsOf } from '../warnings-of.ts'

const Chat = rx.defineTopic({ name: 'chat', value: News.value, retain: 1 })

type Source = (node: rx.ClusterNode) => Observable<unknown>

/** Node 2 has an entry and a retained message. Returns the warnings of node 1. */
function warningsAfter(body: (on: On) => void) {
  let warnings: string[] = []
  cluster(
    (on, world) => {
      warnings = warningsOf(world.node(1))
      on(2, (node) => of(1).pipe(rx.track(node, Online, 'ann')))
      on(2, (node) => of(1).pipe(rx.publish(node, Chat, 'lobby')), 1_000)
      body(on)
    },
    { peers: 2 },
  )
  return warnings
}

/** Takes the first value of a source again and again, and expects each within `everyMs`. */
function read(on: On, source: Source, count: number, everyMs = 400) {
  for (const _ of upTo(count))
    expect(on(1, (node) => source(node).pipe(take(1)), everyMs).end).toBe('complete')
}

describe.each<[string, Source, string, Source]>([
  [
    'presence "online"',
    (node) => rx.presenceList(node, Online, { key: 'ann' }),
    'presence(node, definition).subscribe()',
    (node) => rx.presence(node, Online),
  ],
  [
    'retained topic "chat"',
    (node) => rx.listen(node, Chat, 'lobby'),
    'listen(node, definition).subscribe()',
    (node) => rx.listen(node, Chat),
  ],
])('single reads of %s', (what, source, advice, lasting) => {
  it.each([
    [19, 0],
    [20, 1],
    [45, 1],
  ])('cause, if there are %i in a minute, %i warnings', (reads, count) => {
    withBus({ hasRoster: true })
    const warnings = warningsAfter((on) => read(on, source, reads))
    expect(warnings).toHaveLength(count)
    for (const warning of warnings) {
      expect(warning).toContain(`node 1 has loaded ${what} over NATS 20 times in a minute`)
      expect(warning).toContain(advice)
    }
  })

  it('cause no warning if each minute has fewer than 20', () => {
    withBus({ hasRoster: true })
    expect(warningsAfter((on) => read(on, source, 30, 3_200))).toEqual([])
  })

  it('are quick, and cause no warning, beside the subscription that the warning names', () => {
    withBus({ hasRoster: true })
    const warnings = warningsAfter((on) => {
      on(1, lasting, 1_000)
      read(on, source, 25, 20)
    })
    expect(warnings).toEqual([])
  })

  it('cause no warning on direct connections', () => {
    expect(warningsAfter((on) => read(on, source, 25, 20))).toEqual([])
  })
})

it('short listeners of a plain topic, and short jobs, cause no warning', () => {
  withBus({ hasRoster: true })
  const warnings = warningsAfter((on) => {
    for (const _ of upTo(25)) {
      on(1, (node) => rx.listen(node, News), 0).subscription?.unsubscribe()
      read(on, (node) => rx.onOneNode(node, 'job', () => of(1)), 1, 2_000)
    }
  })
  expect(warnings).toEqual([])
})

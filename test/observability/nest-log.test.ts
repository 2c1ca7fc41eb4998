/** What Nest's logger gets of a node. */
import 'reflect-metadata'
import { Logger } from '@nestjs/common'
import { throwError } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ClusterError, listen, synced } from '../../src/index.ts'
import { logToNest } from '../../src/nestjs/shared/log-to-nest.ts'
import { News, cluster } from '../services/flow/cluster.ts'
import { withBus } from '../services/flow/simulated-bus.ts'

it.each([
  [false, 'all topic messages and broadcasts have arrived'],
  [true, "the kept messages have arrived: topics with via: 'bus' may have a gap"],
])('after a stall, one line says what has arrived (with a bus topic: %s)', (hasBusTopic, text) => {
  if (hasBusTopic) withBus({ hasRoster: true })
  const [log] = (['log', 'warn'] as const).map((level) => vi.spyOn(Logger.prototype, level).mockReturnValue())
  onTestFinished(() => void vi.restoreAllMocks())
  cluster(
    (on, world) => {
      world.as(1, logToNest)
      for (const pid of [1, 2]) on(pid, (node) => synced(node), 500)
      if (hasBusTopic) on(1, (node) => listen(node, { ...News, via: 'bus' }))
      world.pause(2)
      world.run(15_000)
      world.resume(2)
      world.run(5_000)
      world.as(1, (node) => void node.close())
      world.run(1_000)
    },
    { peers: 2 },
  )
  expect(log!.mock.calls).toEqual([[`node 1: peer is back, and ${text} (peer: 2)`]])
})

it.each([
  ['cannot look up: no answer', undefined, false],
  ['cannot look up: no answer', new Error('a bug'), true],
  ['cannot look up', undefined, true],
])('the error "%s" of the library around "no answer", whose cause is %s, has a stack: %s', (message, root, hasStack) => {
  const error = vi.spyOn(Logger.prototype, 'error').mockReturnValue()
  onTestFinished(() => void vi.restoreAllMocks())
  const cause = new ClusterError('DISCOVERY_FAILED', 'no answer', { cause: root })
  const failure = new ClusterError('DISCOVERY_FAILED', message, { cause })
  cluster(
    (on, world) => {
      world.as(1, logToNest)
      on(1, (node) => node.events)
      world.as(1, (node) => throwError(() => failure).subscribe(node.outbox))
      world.as(1, (node) => void node.close())
      world.run(1_000)
    },
    { peers: 1 },
  )
  expect(error.mock.calls.map(([line]) => line.includes('\n'))).toEqual([hasStack])
})

/** Nodes without peers that come to know each other from one seed. */
import { EMPTY, catchError, exhaustMap, timer } from 'rxjs'
import { expect, it } from 'vitest'
import type { Admit } from '../../src/index.ts'
import type { Protocol } from '../../src/testing.ts'
import { simulate } from '../../src/testing.ts'

const SEED = { endpoint: 'tcp://node-1:7000' }

/** Asks the seed every second, and keeps the peers while it gives no answer. */
const askSeed: Protocol = (node, { pid, scheduler }) => {
  if (pid === SEED_PID) return undefined
  const members = timer(0, 1_000, scheduler).pipe(
    exhaustMap(() => node.askMembers(SEED).pipe(catchError(() => EMPTY))),
  )
  return members.subscribe(node.peers)
}
const SEED_PID = 1

it('eight nodes know each other within 10 s, and keep their peers once the seed is dead', () => {
  const conditions = { drop: 0.02 }
  const admit: Admit = () => 'add'
  simulate({ peers: 8, peersOf: () => [], protocol: askSeed, admit, conditions }, (world) => {
    const upLinks = (): number => {
      const nodes = world.pids.filter((pid) => world.alive(pid)).map((pid) => world.node(pid))
      const links = nodes.flatMap((node) => [...node.links.value.values()])
      return links.filter(({ state }) => state === 'up').length
    }
    expect(world.runUntil(() => upLinks() === 8 * 7, 10_000)).toBe(true)
    world.crash(SEED_PID)
    world.run(10_000)
    expect(world.runUntil(() => upLinks() === 7 * 6, 10_000)).toBe(true)
    expect(world.node(2).peers.value.size).toBe(7)
  })
})

/** A large cluster over sockets. */
import { afterEach, expect, it } from 'vitest'
import { firstValueFrom, take, toArray } from 'rxjs'
import { Real } from './real.ts'
import { BROADCAST } from '../../src/common/model/pid.ts'
import '../support/refuse-warnings.ts'

let real: Real
afterEach(() => real?.close())

it('150 nodes, each broadcasts once: 22,350 of 22,350', { timeout: 60_000 }, async () => {
  real = new Real()
  const nodes = await real.cluster(150)
  const senders = nodes.map((node) => firstValueFrom(node.inbox.pipe(take(149), toArray())))
  for (const node of nodes) node.outbox.next({ pid: BROADCAST, msg: node.pid })
  const received = await Promise.all(senders)
  for (const [index, all] of received.entries()) {
    const others = nodes.map(({ pid }) => pid).filter((pid) => pid !== index + 1)
    expect(all.map(({ msg }) => msg as number).sort((a, b) => a - b)).toEqual(others)
  }
})

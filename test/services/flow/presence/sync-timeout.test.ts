/** A presence with `syncTimeoutMs` shows its entries although a peer is silent. */
import { expect, it } from 'vitest'
import { presence } from '../../../../src/index.ts'
import { Online, cluster } from '../cluster.ts'

it('ends the wait for a silent peer once', () =>
  cluster((on, world) => {
    world.inject('pause 3')
    const { values } = on(1, (node) => presence(node, { ...Online, syncTimeoutMs: 1_000 }), 900)
    expect(values).toHaveLength(0)
    world.run(1_000)
    expect(values).toHaveLength(1)
  }))

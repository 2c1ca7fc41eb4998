/** A key may fail wherever it is served, so its calls say nothing about its provider. */
import { expect, it } from 'vitest'
import { type OneOf, handle, oneOf, request } from '../../../../../src/index.ts'
import { Work, cluster, upTo } from '../../cluster.ts'

it('a key whose calls always fail does not get its provider ejected', () =>
  cluster((on, world) => {
    const work = ({ msg }: { msg: number }) => {
      if (msg < 0) throw new Error('bad key')
      return msg
    }
    for (const pid of [2, 3]) on(pid, (node) => handle(node, Work, work, { offer: true }), 500)
    const ask = (target: OneOf, value: number) => on(1, (node) => request(node, target, Work, value), 100).end
    const rounds = upTo(40).map(() => [
      ask(oneOf({ key: 'bad' }), -1),
      ask(oneOf(), 1),
      world.node(1).stats().flow?.providersEjected,
    ])
    expect(rounds).toEqual(upTo(40).map(() => ['REMOTE_ERROR HANDLER_FAILED', 'complete', 0]))
  }))

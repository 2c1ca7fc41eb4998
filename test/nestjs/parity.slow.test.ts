/** One application answers alike over Nest's TCP transport and over a node. */
import {
  type CallHandler,
  Controller,
  type ExecutionContext,
  type INestApplicationContext,
  Inject,
  Scope,
  UseFilters,
  UseGuards,
  UseInterceptors,
} from '@nestjs/common'
import {
  CONTEXT,
  ClientTCP,
  Ctx,
  EventPattern,
  MessagePattern,
  Payload,
  type RequestContext,
  RpcException,
  type TcpContext,
  Transport,
} from '@nestjs/microservices'
import type { ClusterNode } from 'rx-cluster'
import { CLUSTER_NODE, ClusterClient, ClusterModule, ClusterServer } from 'rx-cluster/nestjs'
import { EMPTY, concat, interval, map, of, take, throwError } from 'rxjs'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { freePort } from '../../tools/harness/ports.js'
import { outcomeOf, start, startService } from './applications.ts'
import { STATES, recipeCluster } from './recipe.ts'
import '../support/refuse-warnings.ts'

class Order {
  id = 7
  at = new Date(0)
  note = undefined
  total = () => 3
}
const ORDER = { id: 7, at: '1970-01-01T00:00:00.000Z' }
const toOrder = {
  transform(value: { id?: number }) {
    if (value.id === undefined) throw new RpcException({ missing: ['id'] })
    return Object.assign(new Order(), value)
  },
}
const guard = { canActivate: (call: ExecutionContext) => call.switchToRpc().getData() === 'ann' }
const wrap = {
  intercept: (_: unknown, next: CallHandler) => next.handle().pipe(map((data) => ({ data }))),
}
const filter = { catch: ({ message }: Error) => throwError(() => ({ filtered: message })) }

@Controller()
class Orders {
  events: unknown[] = []
  @MessagePattern('echo') echo(data: unknown) {
    return data
  }
  @MessagePattern({ role: 'math', cmd: 'sum' }) async sum([a, b]: [number, number]) {
    return a + b
  }
  @MessagePattern(5) five() {
    return null
  }
  @MessagePattern('void') nothing() {}
  @MessagePattern('empty') empty() {
    return EMPTY
  }
  @MessagePattern('falsy') falsy() {
    return of(0, '', false, null)
  }
  @MessagePattern('gap') gap() {
    return of(1, undefined, 2)
  }
  @MessagePattern('ticks') async ticks() {
    return interval(1).pipe(take(3))
  }
  @MessagePattern('dto') dto(@Payload(toOrder) order: Order) {
    return [order, order.total()]
  }
  @MessagePattern('guarded') @UseGuards(guard) guarded() {
    return 'in'
  }
  @MessagePattern('wrapped') @UseInterceptors(wrap) wrapped() {
    return of(1, 2)
  }
  @MessagePattern('filtered') @UseFilters(filter) filtered() {
    throw new Error('no')
  }
  @MessagePattern('rpc') rpc(error: string | object) {
    throw new RpcException(error)
  }
  @MessagePattern('bug') async bug() {
    throw new Error('secret')
  }
  @MessagePattern('late') late() {
    return concat(
      of(1),
      throwError(() => new RpcException('late')),
    )
  }
  @MessagePattern({ b: 1, a: 2 }) context(@Ctx() context: TcpContext) {
    return context.getPattern()
  }
  @MessagePattern('metadata') metadata(@Ctx() context: TcpContext) {
    return context.getMetadata()
  }
  @MessagePattern('tcp', Transport.TCP) tcp() {
    return 'tcp'
  }
  @MessagePattern('kafka', Transport.KAFKA) kafka() {
    return 'kafka'
  }
  @MessagePattern('billed') billed() {
    return this.events.filter((event) => String(event) === 'bill,later').length
  }
  @EventPattern('paid') bill(data: unknown) {
    this.events.push(['bill', data])
  }
  @EventPattern('paid') @UseInterceptors(wrap) ship(data: unknown) {
    this.events.push(['ship', data])
  }
}

@Controller({ scope: Scope.REQUEST })
class Scoped {
  @Inject(CONTEXT) request!: RequestContext
  calls = 0
  @MessagePattern('scoped') scoped() {
    return [++this.calls, this.request.data]
  }
}

const failure = (message: string) => ({
  error: expect.objectContaining({ status: 'error', message }),
})
const UNKNOWN = { error: 'There is no matching message handler defined in the remote service.' }
const IS_NEST_12 = 'setOnDispatchHook' in ClientTCP.prototype
const LONG = Array.from({ length: 100_000 }, (_, index) => index)
const CASES: [string, unknown, unknown, unknown[]][] = [
  ['an array', 'echo', [1, {}], [[1, {}], 'complete']],
  ['more items than maxMessageValues', 'echo', LONG, [LONG, 'complete']],
  [
    'what JSON converts',
    'echo',
    [NaN, new Map(), Buffer.of(1), '\ud800'],
    [[null, {}, { type: 'Buffer', data: [1] }, '\ud800'], 'complete'],
  ],
  ['a value that looks like an error', 'echo', { err: 1 }, [{ err: 1 }, 'complete']],
  ['a promise', { cmd: 'sum', role: 'math' }, [1, 2], [3, 'complete']],
  ['a number as pattern', 5, 0, [null, 'complete']],
  ['no result', 'void', 0, ['complete']],
  ['an empty Observable', 'empty', 0, ['complete']],
  ['falsy values', 'falsy', 0, [0, '', false, null, 'complete']],
  ['a promise of an Observable', 'ticks', 0, [0, 1, 2, 'complete']],
  ['a class DTO', 'dto', new Order(), [[ORDER, 3], 'complete']],
  ['a pipe that refuses', 'dto', {}, [{ error: { missing: ['id'] } }]],
  ['a guard that admits', 'guarded', 'ann', ['in', 'complete']],
  ['a guard that refuses', 'guarded', 'bob', [failure('Forbidden resource')]],
  ['an interceptor', 'wrapped', 0, [{ data: 1 }, { data: 2 }, 'complete']],
  ['a filter', 'filtered', 0, [{ error: { filtered: 'no' } }]],
  ['RpcException with a text', 'rpc', 'no', [failure('no')]],
  ['RpcException with an object', 'rpc', { code: 4 }, [{ error: { code: 4 } }]],
  ['another exception', 'bug', 0, [failure('Internal server error')]],
  ['an error after a value', 'late', 0, [1, failure('late')]],
  ['an unknown pattern', 'nobody', 0, [UNKNOWN]],
  ['the context', { b: 1, a: 2 }, 0, ['{"b":1,"a":2}', 'complete']],
  ['a handler for TCP', 'tcp', 0, ['tcp', 'complete']],
  ['a handler for Kafka', 'kafka', 0, [UNKNOWN]],
  ['a request scope', 'scoped', 'a', [[1, 'a'], 'complete']],
  ['a second request scope', 'scoped', 'b', [[1, 'b'], 'complete']],
  ['a request that JSON cannot hold', 'echo', 1n, [{ error: expect.any(TypeError) }]],
]

const RECIPES = new Map(STATES.map((state) => [`rx-cluster, decoupled, ${state} and by pattern`, state]))

describe.each(['TCP', 'rx-cluster', 'rx-cluster by pattern', ...RECIPES.keys()])('over %s', (transport) => {
  let recipe: Awaited<ReturnType<typeof recipeCluster>> | undefined
  let app: INestApplicationContext
  let client: ClientTCP | ClusterClient

  beforeAll(async () => {
    const [controllers, host, service] = [[Orders, Scoped], '127.0.0.1', 'orders']
    if (transport === 'TCP') {
      const port = await freePort()
      app = await start({ controllers }, { options: { host, port } })
      client = new ClientTCP({ host, port })
    } else if (RECIPES.has(transport)) {
      recipe = await recipeCluster(RECIPES.get(transport)!, service, 'paid')
      app = await start({ controllers }, { strategy: new ClusterServer({ node: recipe.nodes[1]!, service }) })
      client = recipe.client
    } else {
      const imports = [ClusterModule.forTesting()]
      app = await startService({ controllers, imports }, service)
      const node = app.get<ClusterNode>(CLUSTER_NODE)
      client = new ClusterClient(transport === 'rx-cluster' ? { node, service } : { node })
    }
  })
  afterAll(async () => {
    await client.close()
    await app.close()
    await recipe?.close()
  })

  // As on a broker, an unknown pattern has no service that could answer, and keys are sorted.
  const DIFFERENT = new Set(['an unknown pattern', 'a handler for Kafka', 'the context'])
  const isAlike = ([title]: (typeof CASES)[number]) => !transport.endsWith('pattern') || !DIFFERENT.has(title)

  it.each(CASES.filter(isAlike))('%s', async (_, pattern, data, expected) => {
    expect(await outcomeOf(client.send(pattern, data))).toEqual(expected)
  })

  it('an event reaches all its handlers, and an unknown one is no error', async () => {
    expect(await outcomeOf(client.emit('nobody', 0))).toEqual([undefined, 'complete'])
    client.emit('paid', new Order())
    const expected = [
      ['bill', ORDER],
      ['ship', ORDER],
    ]
    await vi.waitFor(() => expect(app.get(Orders).events).toEqual(expected), 30_000)
  })

  it('a request sees the event before it', async () => {
    await outcomeOf(client.emit('paid', 'later'))
    expect(await outcomeOf(client.send('billed', 0))).toEqual([1, 'complete'])
  })

  // The TCP client of Nest 11 mistakes that packet for a foreign reply, and ends the stream.
  it.runIf(IS_NEST_12 || transport !== 'TCP')('undefined between values', async () => {
    expect(await outcomeOf(client.send('gap', 0))).toEqual([1, undefined, 2, 'complete'])
  })

  it.runIf(IS_NEST_12)('metadata of Nest 12', async () => {
    client.setOnDispatchHook((packet) => void (packet.metadata = { trace: 'a' }))
    expect(await outcomeOf(client.send('metadata', 0))).toEqual([{ trace: 'a' }, 'complete'])
  })
})

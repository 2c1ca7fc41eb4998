/** A caller leaves while an interceptor holds a transaction around the handler. */
import { type CallHandler, Controller, UseInterceptors } from '@nestjs/common'
import { Ctx, MessagePattern } from '@nestjs/microservices'
import * as contexts from '@nestjs/microservices/context/rpc-context-creator.js'
import { memoryTransport, openNode } from 'rx-cluster'
import { ClusterClient, type ClusterContext, ClusterServer } from 'rx-cluster/nestjs'
import { NEVER, Subject, firstValueFrom, fromEvent, tap, timer } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { start } from './applications.ts'

const steps: string[] = []
const started = new Subject<void>()
const transaction = tap({
  complete: () => steps.push('commit'),
  error: () => steps.push('rollback'),
  unsubscribe: () => steps.push('torn down'),
})

@Controller()
@UseInterceptors({ intercept: (_: unknown, next: CallHandler) => next.handle().pipe(transaction) })
class Orders {
  @MessagePattern('commit')
  async write(@Ctx() context: ClusterContext) {
    started.next()
    await firstValueFrom(fromEvent(context.getSignal(), 'abort'))
    await firstValueFrom(timer(10))
  }

  @MessagePattern('rollback')
  async fail(@Ctx() context: ClusterContext) {
    await this.write(context)
    throw new Error('conflict')
  }

  @MessagePattern('slow')
  async slow(@Ctx() context: ClusterContext) {
    context.getSignal().addEventListener('abort', () => steps.push('abort'))
    started.next()
    await firstValueFrom(timer(50))
  }

  @MessagePattern('torn down')
  stream() {
    started.next()
    return NEVER
  }
}

async function stepsOfCancelled(pattern: string, gracePeriod?: number) {
  const transport = memoryTransport({ microtask: queueMicrotask })
  const node = openNode({ peers: [{ pid: 1, endpoint: 'inproc://orders' }] }, 1, { transport })
  onTestFinished(() => node.close())
  const strategy = new ClusterServer({ node, service: 'orders', gracePeriod })
  const app = await start({ controllers: [Orders] }, { strategy })
  const call = new ClusterClient({ node, service: 'orders' }).send(pattern, 0).subscribe()
  await firstValueFrom(started)
  call.unsubscribe()
  await app.close()
  if (gracePeriod === 0) await vi.waitFor(() => expect(steps).not.toEqual([]), { timeout: 30_000 })
  return steps.splice(0)
}

it('lets the interceptors of an abandoned call finish, on every version of Nest', async () => {
  expect(await stepsOfCancelled('slow')).toEqual(['commit'])
})

it.each(['commit', 'rollback', 'torn down'])('ends the interceptors of a call that a close cancels: %s', async (pattern) => {
  const knowsPromises = 'getHandlerObservableNotifier' in contexts
  expect(await stepsOfCancelled(pattern, 0)).toEqual([knowsPromises ? pattern : 'torn down'])
})

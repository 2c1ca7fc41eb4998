/** A caller leaves while an interceptor holds a transaction around the handler. */
import { type CallHandler, Controller, UseInterceptors } from '@nestjs/common'
import { Ctx, MessagePattern } from '@nestjs/microservices'
import * as contexts from '@nestjs/microservices/context/rpc-context-creator.js'
import { memoryTransport, openNode } from 'rx-cluster'
import { ClusterClient, type ClusterContext, ClusterServer } from 'rx-cluster/nestjs'
import { NEVER, Subject, firstValueFrom, fromEvent, tap, timer } from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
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

  @MessagePattern('torn down')
  stream() {
    started.next()
    return NEVER
  }
}

it.each(['commit', 'rollback', 'torn down'])('drains a cancelled call: %s', async (pattern) => {
  const transport = memoryTransport({ microtask: queueMicrotask })
  const node = openNode({ peers: [{ pid: 1, endpoint: 'inproc://orders' }] }, 1, { transport })
  onTestFinished(() => node.close())
  const strategy = new ClusterServer({ node, service: 'orders' })
  const app = await start({ controllers: [Orders] }, { strategy })
  const call = new ClusterClient({ node, service: 'orders' }).send(pattern, 0).subscribe()
  await firstValueFrom(started)
  call.unsubscribe()
  await app.close()
  const knowsPromises = 'getHandlerObservableNotifier' in contexts
  expect(steps.splice(0)).toEqual([knowsPromises ? pattern : 'torn down'])
})

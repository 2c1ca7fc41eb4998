/** A NestJS microservice with async handlers. Its decorators are written as calls. */
import 'reflect-metadata'
// Nest imports this when an application starts, if it is installed. A simulation cannot read files.
import '@nestjs/websockets/socket-module.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { Controller, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { EventPattern, MessagePattern } from '@nestjs/microservices'
import { firstValueFrom, lastValueFrom, takeUntil, timer } from 'rxjs'
import { CLUSTER_NODE, ClusterClient, ClusterModule, ClusterServer } from '../../../src/nestjs.ts'
import { asyncScenario, expectEqual } from './harness.ts'

export const nestScenario = asyncScenario({
  peers: 3,
  names: ['send', 'send', 'giveUp', 'emit'],
  async main({ local, output, track }) {
    class Work {
      echo(ms: number) {
        return sleep(ms, ms)
      }
      noted({ id, ms }: { id: string; ms: number }) {
        output({ noted: id })
        return track('event', () => sleep(ms))
      }
    }
    const { echo, noted } = Object.getOwnPropertyDescriptors(Work.prototype)
    MessagePattern('echo')(Work.prototype, 'echo', echo)
    EventPattern('noted')(Work.prototype, 'noted', noted)
    Controller()(Work)
    // oxlint-disable-next-line typescript/no-extraneous-class -- a module of Nest
    class App {}
    const cluster = ClusterModule.forRoot({ config: 'cluster.json', pid: local.pid })
    Module({ imports: [cluster], controllers: [Work] })(App)
    const app = await NestFactory.createMicroservice(App, {
      logger: false,
      abortOnError: false,
      inject: [CLUSTER_NODE],
      useFactory: (node: never) => ({ strategy: new ClusterServer({ node, service: 'work' }) }),
    } as never)
    await app.listen()
    const client = new ClusterClient({ node: app.get(CLUSTER_NODE), service: 'work' })
    let count = 0
    return {
      close: () => app.close(),
      commands: {
        send: async (ms) =>
          expectEqual('the reply', await firstValueFrom(client.send('echo', ms)), ms),
        giveUp: (ms) =>
          lastValueFrom(client.send('echo', ms).pipe(takeUntil(timer(ms / 2))), {
            defaultValue: 0,
          }),
        emit: (ms) => {
          const id = `${local.pid}.${local.restarts}.${count++}`
          return lastValueFrom(client.emit('noted', { id, ms }), { defaultValue: 0 })
        },
      },
    }
  },
  judge() {
    const seen = new Set<string>()
    return ({ pid, value }) => {
      const isRepeated = value?.noted && seen.size === seen.add(`${pid} ${value.noted}`).size
      return isRepeated ? `node ${pid} got the event ${value.noted} twice` : undefined
    }
  },
})

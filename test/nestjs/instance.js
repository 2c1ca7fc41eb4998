/** An instance of a service whose "database" closes in `onModuleDestroy`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Controller } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ClientProxy, MessagePattern } from '@nestjs/microservices'
import { CLUSTER_NODE, ClusterModule, ClusterServer } from 'rx-cluster/nestjs'
import { NEVER, startWith } from 'rxjs'

const { config, pid } = JSON.parse(process.argv[2])

/** Instances come and go in these tests. */
const warnUnlessOfLinks = (message) => message.includes('link down') || console.warn(message)

class Work {
  isOpen = true
  async work() {
    await sleep(20)
    if (!this.isOpen) throw new Error('the database is closed')
    return process.pid
  }
  hold() {
    return NEVER.pipe(startWith(process.pid))
  }
  onModuleDestroy() {
    this.isOpen = false
  }
}
Controller()(Work)
for (const name of ['work', 'hold']) {
  MessagePattern(name)(Work.prototype, name, Object.getOwnPropertyDescriptor(Work.prototype, name))
}

const imports = [ClusterModule.forRoot({ config, pid })]
// oxlint-disable-next-line typescript/no-extraneous-class
const module = { module: class App {}, imports, controllers: [Work] }
const logger = { log() {}, error: console.error, warn: warnUnlessOfLinks }
const useFactory = (node) => ({ strategy: new ClusterServer({ node, service: 'work' }) })
// Nest 10 ignores `useFactory`.
const isHybrid = !Object.hasOwn(ClientProxy.prototype, 'status')
const app = isHybrid
  ? await NestFactory.create(module, { logger })
  : await NestFactory.createMicroservice(module, { logger, inject: [CLUSTER_NODE], useFactory })
app.enableShutdownHooks()
process.on('disconnect', () => process.exit(1))
if (isHybrid) {
  app.connectMicroservice(useFactory(app.get(CLUSTER_NODE)))
  await app.init()
  await app.startAllMicroservices()
} else await app.listen()

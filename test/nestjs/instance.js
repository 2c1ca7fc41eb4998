/** An instance of a service whose "database" closes in `onModuleDestroy`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Controller } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { MessagePattern } from '@nestjs/microservices'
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
const app = await NestFactory.createMicroservice(
  // oxlint-disable-next-line typescript/no-extraneous-class
  { module: class App {}, imports, controllers: [Work] },
  {
    logger: { log() {}, error: console.error, warn: warnUnlessOfLinks },
    inject: [CLUSTER_NODE],
    useFactory: (node) => ({ strategy: new ClusterServer({ node, service: 'work' }) }),
  },
)
app.enableShutdownHooks()
process.on('disconnect', () => process.exit(1))
await app.listen()

import { NestFactory } from '@nestjs/core'
import { CLUSTER_NODE, ClusterServer } from 'rx-cluster/nestjs'
import { MathModule } from './math.module'

async function bootstrap() {
  const app = await NestFactory.create(MathModule)
  const strategy = new ClusterServer({ node: app.get(CLUSTER_NODE), service: 'math' })
  app.connectMicroservice({ strategy }, { inheritAppConfig: true })
  app.enableShutdownHooks()
  await app.init()
  await app.startAllMicroservices()
}
void bootstrap()

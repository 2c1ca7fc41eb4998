/** A hybrid application: HTTP calls its own service, which validates a DTO and calls that of `main.ts`. */
import { deepStrictEqual } from 'node:assert'
import { Body, Controller, Inject, Module, Post, ValidationPipe } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import {
  ClientProxy,
  Ctx,
  MessagePattern,
  Payload,
  RpcException,
  TcpContext,
} from '@nestjs/microservices'
import { IsInt } from 'class-validator'
import type { ClusterNode } from 'rx-cluster'
import { CLUSTER_NODE, ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { catchError, map, of, retry } from 'rxjs'
import { clients } from './clients'
import { cluster } from './cluster'

class Numbers {
  @IsInt({ each: true }) numbers!: number[]
}

@Controller()
class Gateway {
  private readonly own: ClientProxy

  constructor(
    @Inject('MATH') private readonly math: ClientProxy,
    @Inject(CLUSTER_NODE) node: ClusterNode,
  ) {
    this.own = new ClusterClient({ node, service: 'gateway' })
  }

  @Post()
  post(@Body() body: object) {
    return this.own.send('total', body).pipe(catchError((error) => of(error)))
  }

  @MessagePattern('total')
  total(@Payload() dto: Numbers, @Ctx() context: TcpContext) {
    return this.math.send({ cmd: 'sum' }, dto.numbers).pipe(
      // The service may still be starting.
      retry(10),
      map((sum) => [sum, dto instanceof Numbers, context.getPattern()]),
    )
  }
}

@Module({ imports: [cluster, clients], controllers: [Gateway] })
class GatewayModule {} // oxlint-disable-line typescript/no-extraneous-class

async function main(): Promise<void> {
  const app = await NestFactory.create(GatewayModule)
  app.useGlobalPipes(
    new ValidationPipe({
      transform: true,
      exceptionFactory: ([first]) => new RpcException({ invalid: first?.property }),
    }),
  )
  const strategy = new ClusterServer({ node: app.get(CLUSTER_NODE), service: 'gateway' })
  app.connectMicroservice({ strategy }, { inheritAppConfig: true })
  await app.init()
  await app.startAllMicroservices()
  await app.listen(0, '127.0.0.1')
  const post = async (numbers: unknown[]): Promise<unknown> => {
    const [headers, body] = [{ 'content-type': 'application/json' }, JSON.stringify({ numbers })]
    return (await fetch(await app.getUrl(), { method: 'POST', headers, body })).json()
  }
  deepStrictEqual(await post([1, 2, 3]), [6, true, 'total'])
  deepStrictEqual(await post(['one']), { invalid: 'numbers' })
  await app.close()
}
void main()

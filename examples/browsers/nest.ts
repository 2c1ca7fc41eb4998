import type { IncomingMessage } from 'node:http'
import {
  Controller,
  ForbiddenException,
  type INestApplication,
  Inject,
  type MessageEvent,
  Query,
  Req,
  Sse,
} from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import type { ClusterNode } from 'rx-cluster'
import { CLUSTER_NODE } from 'rx-cluster/nestjs'
import { type Observable, interval, map, merge, tap } from 'rxjs'
import { type RoomsOf, linesOf } from './lines.ts'

@Controller()
class LinesController {
  @Inject(CLUSTER_NODE) private readonly node!: ClusterNode
  @Inject('ROOMS_OF') private readonly roomsOf!: RoomsOf

  @Sse()
  lines(@Req() { headers, socket }: IncomingMessage, @Query('room') room: unknown): Observable<MessageEvent> {
    const lines = linesOf(this.node, this.roomsOf(headers.cookie), room)
    if (lines === undefined) throw new ForbiddenException()
    const pings = interval(15_000).pipe(map(() => ({ type: 'ping', data: 'ping' })))
    // Nest queues every event for a reader that has stopped.
    let behind = 0
    const limit = (): void => {
      behind = socket.writableNeedDrain ? behind + 1 : 0
      if (behind > 1_000) socket.destroy()
    }
    return merge(lines.pipe(map((data) => ({ data, retry: 500 }))), pings).pipe(tap(limit))
  }
}

class AppModule {
  @Inject(CLUSTER_NODE) private readonly node!: ClusterNode

  onApplicationShutdown(): Promise<void> {
    return this.node.close()
  }
}

export async function serve(node: ClusterNode, roomsOf: RoomsOf, port: number): Promise<INestApplication> {
  const providers = [
    { provide: CLUSTER_NODE, useValue: node },
    { provide: 'ROOMS_OF', useValue: roomsOf },
  ]
  const module = { module: AppModule, controllers: [LinesController], providers }
  const app = await NestFactory.create(module, { forceCloseConnections: true, logger: ['error'] })
  node.closing.subscribe(() => void app.close())
  await app.listen(port, '127.0.0.1')
  return app
}

/**
 * Sends the lines of a room from an `@Sse()` controller, for page.ts.
 *
 * With `ClusterModule`, keep only the controller. At a shutdown, running requests get 10 s to
 * finish. Do not set `forceCloseConnections`, which would cut them off.
 */
import type { IncomingMessage, Server } from 'node:http'
import {
  BadRequestException,
  Body,
  Controller,
  ForbiddenException,
  type INestApplication,
  Inject,
  type MessageEvent,
  Post,
  Query,
  Req,
  Sse,
} from '@nestjs/common'
import { HttpAdapterHost, NestFactory } from '@nestjs/core'
import { type ClusterNode, publishOne, subjectToken } from 'rx-cluster'
import { CLUSTER_NODE } from 'rx-cluster/nestjs'
import { type Observable, ReplaySubject, interval, map, merge, takeUntil, tap } from 'rxjs'
import { Chat, type RoomsOf, linesOf } from './lines.ts'

/** How long requests may take to finish in a shutdown. */
const HTTP_DRAIN_MS = 10_000
const UNREAD_EVENTS_MAX = 1_000

@Controller()
class LinesController {
  @Inject(CLUSTER_NODE) private readonly node!: ClusterNode
  @Inject('ROOMS_OF') private readonly roomsOf!: RoomsOf
  @Inject(HttpAdapterHost) private readonly http!: HttpAdapterHost
  private readonly stopping = new ReplaySubject<void>()

  /** Ends the event streams, because Nest waits for all connections. Other requests may finish. */
  onModuleDestroy(): void {
    this.stopping.next()
    const server: Server = this.http.httpAdapter.getHttpServer()
    setTimeout(() => server.closeAllConnections(), HTTP_DRAIN_MS).unref()
  }

  @Post()
  say(
    @Req() { headers }: IncomingMessage,
    @Query('room') room: string,
    @Body('text') text: unknown,
  ): void {
    if (!this.roomsOf(headers.cookie).includes(room)) throw new ForbiddenException()
    if (typeof text !== 'string') throw new BadRequestException()
    publishOne(this.node, Chat, `room.${subjectToken(room)}`, text)
  }

  @Sse()
  lines(
    @Req() { headers, socket }: IncomingMessage,
    @Query('room') room: unknown,
  ): Observable<MessageEvent> {
    const lines = linesOf(this.node, this.roomsOf(headers.cookie), room)
    if (lines === undefined) throw new ForbiddenException()
    const events = lines.pipe(map((data) => ({ data, retry: 500 })))
    const pings = interval(15_000).pipe(map(() => ({ type: 'ping', data: 'ping' })))

    // Disconnect a reader that has stopped, because Nest would queue every event for it.
    let behind = 0
    const dropSlowReader = (): void => {
      behind = socket.writableNeedDrain ? behind + 1 : 0
      if (behind > UNREAD_EVENTS_MAX) socket.destroy()
    }
    const hangUp = this.stopping.pipe(tap(() => socket.destroy()))
    return merge(events, pings).pipe(tap(dropSlowReader), takeUntil(hangUp))
  }
}

class AppModule {
  @Inject(CLUSTER_NODE) private readonly node!: ClusterNode

  onApplicationShutdown(): Promise<void> {
    return this.node.close()
  }
}

export async function serve(
  node: ClusterNode,
  roomsOf: RoomsOf,
  port: number,
): Promise<INestApplication> {
  const providers = [
    { provide: CLUSTER_NODE, useValue: node },
    { provide: 'ROOMS_OF', useValue: roomsOf },
  ]
  const module = { module: AppModule, controllers: [LinesController], providers }
  const app = await NestFactory.create(module, { logger: ['error'] })
  node.closing.subscribe(() => app.close())
  await app.listen(port, '127.0.0.1')
  return app
}

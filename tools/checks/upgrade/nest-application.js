/** A NestJS service named after its pid, and clients of the services of all peers. */
import { deepStrictEqual } from 'node:assert'
import { Controller } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { EventPattern, MessagePattern, RpcException } from '@nestjs/microservices'
import { catchError, lastValueFrom, of, range, toArray } from 'rxjs'

/**
 * @param {any} nestjs the entry point `rx-cluster/nestjs` of a build
 * @param {import('rx-cluster').ClusterNode} node
 * @param {{ peers: number[], note: (kind: string, peer: number) => void, timeoutMs: number }} options
 * @returns {Promise<{ exchanges: Record<string, (peer: number) => Promise<unknown>>, close: () => Promise<void> }>}
 *   no exchange may fail during a restart
 */
export async function startNest(
  { ClusterClient, ClusterServer },
  node,
  { peers, note, timeoutMs },
) {
  class Handlers {
    /** @param {number} count */
    rows(count) {
      return range(0, count)
    }
    fail() {
      throw new RpcException({ status: 404, pid: node.pid })
    }
    /** @param {{ kind: string, pid: number }} event */
    event({ kind, pid }) {
      note(kind, pid)
    }
  }
  Controller()(Handlers)
  const decorators = { rows: MessagePattern, fail: MessagePattern, event: EventPattern }
  for (const [name, decorator] of Object.entries(decorators)) {
    const { prototype } = Handlers
    decorator(name)(prototype, name, Object.getOwnPropertyDescriptor(prototype, name))
  }
  // The node logs links that go down, as they do in an upgrade. Its events are checked elsewhere.
  const fail = (/** @type {unknown} */ message, /** @type {unknown[]} */ ...rest) =>
    rest.at(-1) === 'ClusterNode' ||
    queueMicrotask(() => {
      throw new Error(`process ${node.pid}: Nest has logged: ${message}`)
    })
  const app = await NestFactory.createMicroservice(
    // oxlint-disable-next-line typescript/no-extraneous-class -- Nest identifies a module by a class
    { module: class App {}, controllers: [Handlers] },
    {
      logger: { log() {}, warn: fail, error: fail },
      strategy: new ClusterServer({ node, service: `nest-${node.pid}` }),
    },
  )
  await app.listen()

  const clientsOf = (/** @type {boolean} */ fanOut) =>
    new Map(
      peers.map((peer) => {
        const options = { node, service: `nest-${peer}`, fanOut, timeoutMs, graceMs: timeoutMs }
        return [peer, new ClusterClient(options)]
      }),
    )
  const [clients, fanOuts] = [false, true].map(clientsOf)
  /** @param {any} client @param {string} kind */
  const emit = (client, kind) =>
    lastValueFrom(client.emit('event', { kind, pid: node.pid }), { defaultValue: undefined })
  return {
    exchanges: {
      'Nest call': async (peer) => {
        const rows = clients.get(peer).send('rows', 3)
        deepStrictEqual(await lastValueFrom(rows.pipe(toArray())), [0, 1, 2])
      },
      'Nest exception': async (peer) => {
        const call = clients.get(peer).send('fail', {})
        const error = await lastValueFrom(call.pipe(catchError((thrown) => of(thrown))))
        deepStrictEqual(error, { status: 404, pid: peer })
      },
      'Nest emit': (peer) => emit(clients.get(peer), 'Nest event'),
      'Nest emit to all': (peer) => emit(fanOuts.get(peer), 'Nest fan-out'),
    },
    close: async () => {
      await app.close()
      await Promise.all([...clients.values(), ...fanOuts.values()].map((client) => client.close()))
    },
  }
}

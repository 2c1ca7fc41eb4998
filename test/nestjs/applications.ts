/** `check:package` also runs this folder against the packed package, so nothing imports `src`. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { Module, type ModuleMetadata } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ClientProxy } from '@nestjs/microservices'
import type { ClusterNode } from 'rx-cluster'
import { CLUSTER_NODE, ClusterServer } from 'rx-cluster/nestjs'
import { type Observable, lastValueFrom, materialize, map, toArray } from 'rxjs'

export const IS_NEST_10 = !Object.hasOwn(ClientProxy.prototype, 'status')

/** Returns whether Nest's own `send` runs its replies in one async scope, as that of 11.2.16 does. */
export async function repliesShareScope(): Promise<boolean> {
  const storage = new AsyncLocalStorage<string>()
  const client: ClientProxy = Object.assign(Reflect.construct(ClientProxy, []), {
    connect: async () => undefined,
    publish: (_: unknown, reply: (packet: object) => void) =>
      storage.run('transport', reply, { response: 1, isDisposed: true }),
  })
  const stores = client.send('any', 0).pipe(map(() => storage.getStore()))
  const store = await storage.run('caller', () => lastValueFrom(stores))
  storage.disable()
  return store === 'caller'
}

export const logged: string[] = []
/** What the node logs depends on the machine: a busy one stalls. */
export const loggedByNodes: string[] = []
const log = (message: unknown, ...rest: unknown[]) =>
  void (rest.at(-1) === 'ClusterNode' ? loggedByNodes : logged).push(String(message))
export const QUIET = { logger: { log() {}, warn: log, error: log }, abortOnError: false }

export function moduleOf(metadata: ModuleMetadata) {
  @Module(metadata)
  class AppModule {} // oxlint-disable-line typescript/no-extraneous-class
  return AppModule
}

export async function start(metadata: ModuleMetadata, options: object) {
  const app = await NestFactory.createMicroservice(moduleOf(metadata), { ...QUIET, ...options })
  await app.listen()
  return app
}

/** Serves on the node of `ClusterModule`. Nest 10 ignores `useFactory`, so it gets a hybrid application. */
export async function startService(metadata: ModuleMetadata, service: string) {
  const useFactory = (node: ClusterNode) => ({ strategy: new ClusterServer({ node, service }) })
  if (!IS_NEST_10) return start(metadata, { inject: [CLUSTER_NODE], useFactory })
  const app = await NestFactory.create(moduleOf(metadata), QUIET)
  app.connectMicroservice(useFactory(app.get(CLUSTER_NODE)))
  await app.init()
  return app.startAllMicroservices()
}

/** The values, and then `'complete'` or `{ error }`. */
export function outcomeOf(call: Observable<unknown>) {
  return lastValueFrom(
    call.pipe(
      materialize(),
      map(({ kind, value, error }) => ({ N: value, E: { error }, C: 'complete' })[kind]),
      toArray(),
    ),
  )
}

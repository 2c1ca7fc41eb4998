/** `check:package` also runs this folder against the packed package, so nothing imports `src`. */
import { Module, type ModuleMetadata } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { type Observable, lastValueFrom, materialize, map, toArray } from 'rxjs'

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

import { cpSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type * as Rx from 'rxjs'
import { expect, it } from 'vitest'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { simulate } from '../../../../src/testing.ts'

it('names a second copy of RxJS, whose timers are real', () => {
  const copy = join(tempFolder(), 'node_modules', 'rxjs', 'dist', 'cjs')
  cpSync('node_modules/rxjs/dist/cjs', copy, { recursive: true, filter: (path) => !path.endsWith('.map') })
  const other = createRequire(import.meta.url)(copy) as typeof Rx
  const run = (protocol: () => Rx.Observable<unknown>) => () => simulate({ peers: 1, protocol }, (world) => world.run(1_000))
  expect(run(() => other.timer(100))).toThrow(/setInterval was called .* another copy of RxJS .* npm ls rxjs/)
  expect(run(() => other.defer(() => other.of(setTimeout(() => {}, 1))))).toThrow("use RxJS's timer()")
})

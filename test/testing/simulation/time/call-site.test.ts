/** How a simulation reads stacks and describes errors. */
import { fileURLToPath } from 'node:url'
import { EMPTY, first } from 'rxjs'
import { expect, it } from 'vitest'
import { simulate } from '../../../../src/testing.ts'
import { isOwn, userLine } from '../../../../src/testing/simulation/time/call-site.ts'

it.each(['/', '\\'])('the lines of RxJS and of the library are recognised with the separator %s', (separator) => {
  const frame = (path: string) => `at run (${path.replaceAll(/[/\\]/g, separator)}:1:2)`
  const user = frame('C:/app/main.js')
  expect(userLine([frame('C:/app/node_modules/rxjs/dist/first.js'), user])).toBe(user)
  expect(isOwn(frame(fileURLToPath(new URL('../../../../src/index.ts', import.meta.url))))).toBe(true)
  expect(isOwn(user)).toBe(false)
})

it('a protocol that fails with an error of RxJS is reported by its name', () => {
  expect(() => simulate({ peers: 1, protocol: () => EMPTY.pipe(first()) }, (world) => world.run(1))).toThrow(
    'the protocol on node 1 failed: EmptyError: no elements in sequence',
  )
})

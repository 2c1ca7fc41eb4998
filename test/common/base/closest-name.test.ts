/** closestName: the known name that a mistyped one resembles. */
import { expect, it } from 'vitest'
import { closestName } from '../../../src/common/base/closest-name.ts'

const KNOWN = ['pid', 'msg', 'msgId', 're', 'ttlMs', 'bufSize', 'bufBytes']

it.each([
  ['bufsiz', 'bufSize'],
  ['mgs', 'msg'],
  ['ttl', 'ttlMs'],
  ['msgid', 'msgId'],
  // Two names begin with it.
  ['buf', undefined],
  ['colour', undefined],
  ['tt', undefined],
])('of %s is %s', (name, expected) => {
  expect(closestName(name, KNOWN)).toBe(expected)
})

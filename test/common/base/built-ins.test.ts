/** Built-in values are recognised whichever realm has made them. */
import { runInNewContext, runInThisContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import * as builtIns from '../../../src/common/base/built-ins.ts'
import { copyData } from '../../../src/raft/replication/state/copy-data.ts'
import { decodeState, encodeState } from '../../../src/raft/replication/state/state-bytes.ts'
import { toSystemError } from '../../../src/common/base/system-error.ts'

describe.each([
  ['this realm', runInThisContext],
  ['another realm', runInNewContext],
])('a value of %s', (_, evaluate) => {
  it.each([
    ['new (class extends TypeError {})()', ['isError']],
    ['new Uint8Array(1)', ['isBytes']],
    ['new Date()', ['isDate']],
    ['new Map()', ['isMap']],
    ['new Set()', ['isSet']],
    ['Promise.resolve()', ['isPromise']],
    ['({ message: "m", stack: "", then() {} })', ['isPlainObject']],
    ['Object.create(null)', ['isPlainObject']],
    ['new (class Own {})()', []],
    ['new Int8Array(1)', []],
    ['[]', []],
    ['null', []],
  ])('%s satisfies %j', (source, expected) => {
    const value: unknown = evaluate(source)
    expect(Object.entries(builtIns).flatMap(([name, is]) => (is(value) ? [name] : []))).toEqual(expected)
  })

  it('keeps its code as a system error', () => {
    expect(toSystemError(evaluate('Object.assign(new Error(), { code: "EADDRINUSE" })')).code).toBe('EADDRINUSE')
  })

  it("is saved and copied as a part of a replica's state", () => {
    const state = evaluate('({ users: [{ roles: new Set([1]), seen: new Map([[1, new Date(0)]]) }] })')
    const expected = { users: [{ roles: new Set([1]), seen: new Map([[1, new Date(0)]]) }] }
    expect(decodeState(encodeState(0, state))).toEqual(expected)
    const copy = copyData(state)
    state.users[0].roles.clear()
    expect(copy).toEqual(expected)
  })
})

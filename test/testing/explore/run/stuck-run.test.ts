/** A token ring, which is correct but never rests. */
import { existsSync } from 'node:fs'
import { type Scenario, explore } from 'rx-cluster/testing'
import { tap } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { runtime } from '../../../../src/common/runtime/runtime.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'

const ring = (onHop: () => void): Scenario => ({
  peers: 3,
  untilMs: 400,
  faults: false,
  protocol: (node) => {
    const pass = (type: string) => node.outbox.next({ pid: (node.pid % 3) + 1, msg: { type } })
    if (node.pid === 1) pass('start')
    return node.inbox.pipe(tap(onHop), tap(() => pass('token')))
  },
})

it.each([false, true])('names a run once after 20 s, and lets it go on; async: %s', async (isAsync) => {
  let [realMs, seed] = [0, 0]
  const clock = vi.spyOn(runtime, 'nowMs').mockImplementation(() => realMs)
  onTestFinished(() => clock.mockRestore())
  const scenario: Scenario = {
    ...ring(() => (realMs += seed === 2 ? 100 : 1)),
    async: isAsync,
    strict: false,
    conditions: { delay: { kind: 'fixed', ms: 1 } },
    checks: (_, plan) => void (seed = plan.seed),
  }
  const lines: string[] = []
  // A logger may use files and promises, which a protocol must not.
  const progress = async (line: string) => existsSync('.') && lines.push(line)
  const { seeds, failure } = await explore({ scenario, seeds: 3, progress, throwOnFailure: false })
  expect([seeds, failure]).toEqual([3, undefined])
  expect(lines.filter((line) => line.includes('has run for'))).toEqual([
    expect.stringMatching(/^explore: seed 2 has run for 20 s, and is at 2\d\d ms of .* message is "token"; plan: seed 2; peers 3; until 400/),
  ])
})

it('generates no network without any delay', () => {
  const kinds = Array.from({ length: 500 }, (_, seed) => generatePlan(ring(() => {}), seed).delay?.kind)
  expect(new Set(kinds)).toEqual(new Set([undefined, 'uniform', 'exponential']))
})

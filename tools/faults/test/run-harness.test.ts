/** The time limit of a run of faults. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { withHarness } from '../common/run-harness.js'

it('a run may outlast its limit while it advances, and fails with its last step once it is stuck', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const run = withHarness(10, async (harness: { advance(step: string): void }) => {
    for (const step of ['one', 'two', 'three']) {
      await new Promise((resolve) => setTimeout(resolve, 8_000))
      harness.advance(step)
    }
    await new Promise(() => {})
  }).catch(String)
  await vi.advanceTimersByTimeAsync(40_000)
  expect(await run).toContain('no progress for 10 s after "three"')
})

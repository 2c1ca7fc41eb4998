/** An unexpected `ClusterWarning` fails its test: in `npm test`, and in slow files that import this. */
import { afterAll, afterEach } from 'vitest'
import { warnOfAwaitedCalls } from '../../src/common/runtime/unused-calls.ts'
import { takeUnexpectedWarnings } from './warnings.ts'

function refuseWarnings(): void {
  // Their time would otherwise run out during another test.
  warnOfAwaitedCalls(undefined, true)
  const warnings = takeUnexpectedWarnings()
  if (warnings.length === 0) return
  const advice = 'Fix the cause, or call allowWarnings of test/support/warnings.ts.'
  throw new Error(`Unexpected ClusterWarning:\n${warnings.join('\n')}\n${advice}`)
}

afterEach(refuseWarnings)
afterAll(refuseWarnings)

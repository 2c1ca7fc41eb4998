/** The steps of "Rotating a key" in docs/running/transports.md, between real processes. */
import { expect, it } from 'vitest'
import { runFaults } from './run.ts'

it('a key is replaced while messages flow: none is lost, and no session is reset', async () => {
  // How long the outage takes says how busy the machine is.
  const result = await runFaults('rotation', '--rotations', '1', '--outage', '20000')
  expect(result).toMatchObject({ ok: true, lost: 0, duplicated: 0, reordered: 0 })
  expect(result).toMatchObject({ outages: 2, keyChangeEvents: 0 })
  expect(result['messages']).toBeGreaterThan(1_000)
}, 60_000)

/** What `maxDown`, `isRecovered` and `spared` allow. */
import { describe, expect, it } from 'vitest'
import { explore } from '../../../src/testing.ts'
import { idle } from './idle-runs.ts'

describe('outages', () => {
  it.each([
    [{ spared: [9] }, 'there is no node 9'],
    [{ maxDown: -1 }, 'maxDown'],
    [{ isRecovered: () => true }, 'no effect without maxDown'],
  ])('refuse %o', async (fields, message) => {
    await expect(explore({ scenario: { ...idle, ...fields } })).rejects.toThrow(message)
  })
})

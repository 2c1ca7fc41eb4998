/** The samples of the manual, as three real processes: a paused one costs the clients of the others nothing. */
import { describe, it } from 'vitest'
import { absence } from '../samples/scenario.js'
import { runFaults } from './run.ts'

const SMALL = ['--fault', 'pause', '--clients', '30', '--browser', 'none', '--limit', '100']

describe.skipIf(absence())(
  'a pause of one instance',
  { concurrent: true, timeout: 240_000 },
  () => {
    // An instance is lost after 11 s at most, and a request of Socket.IO times out after 5 s.
    it.for([
      ['express', '13'],
      ['socket.io', '7'],
    ] as const)(
      'ends no process or stream of %s, and loses no event',
      async ([sample, seconds], { expect }) => {
        const result = await runFaults('samples', '--sample', sample, '--pause', seconds, ...SMALL)
        expect(result['problems']).toBeUndefined()
        expect(result).toMatchObject({ ok: true, runs: [{ sample, lost: 0, disconnected: 0 }] })
      },
    )
  },
)

/** The order of one key's writes, for each kind of writer and of fault. */
// @module-tag simulation
import { describe, it } from 'vitest'
import '../../../support/refuse-warnings.ts'
import { FAULTS, expectRising } from './rising-number.ts'

describe.each(['client', 'leader', 'follower'] as const)('the writes of a %s', (role) => {
  describe.each(Object.keys(FAULTS))('keep their order through %s', (fault) => {
    it('without ttlMs', () => expectRising(role, fault))
    it('if some of them expire', () => expectRising(role, fault, 500))
  })
})

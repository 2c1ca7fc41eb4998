/** The epochs that a node keeps of removed peers. */
import { expect, it } from 'vitest'
import { EndedEpochs } from '../../../src/node/protocol/session/ended-epochs.ts'

it('counts for each peer, so that one does not raise the epochs of others', () => {
  const epochs = new EndedEpochs()
  epochs.add(1, 900)
  epochs.add(2, 3)
  expect([1, 2, 3].map((pid) => epochs.next(pid))).toEqual([901, 4, 1])
})

it('forgets the oldest of many peers, and repeats none of their epochs', () => {
  const epochs = new EndedEpochs()
  epochs.add(1, 900)
  for (let pid = 2; pid <= 5_000; pid++) epochs.add(pid, 3)
  expect([1, 2, 5_000].map((pid) => epochs.next(pid))).toEqual([901, 901, 4])
})

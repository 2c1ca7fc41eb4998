/** The problem texts for nodes that disagree. */
import { type NodesText, capitalized, some } from '../format.ts'
import type { Diagnosis, Wording } from '../problem.ts'
import type { AgreementDetail } from '../rules/agreement.ts'

const APART = {
  next: 'Check the network between them, and their secrets. Meanwhile they exchange no messages, and jobs may run twice.',
  mark: 'split',
}

export function wordAgreement(diagnosis: Diagnosis<AgreementDetail>, nodes: NodesText): Wording {
  const { subject, pids, detail } = diagnosis
  switch (detail.cause) {
    case 'sides': {
      const sides = detail.sides.map((side) => nodes(...side))
      const text = `The cluster is split into ${sides.length} parts: ${some(sides, '; ')}.`
      return { ...APART, text }
    }
    case 'pairs': {
      const pairs = detail.pairs.map((pair) => pair.map((pid) => nodes(pid)).join(' and '))
      return { ...APART, text: `Some instances do not know each other: ${some(pairs, '; ')}.` }
    }
    case 'missing': {
      const members = detail.members.map(({ pid, endpoint, reason }) => {
        return `${pid === undefined ? '' : `${nodes(pid)} at `}${endpoint}${reason ? ` (${reason})` : ''}`
      })
      const which = members.length === 1 ? 'a member that is' : `${members.length} members that are`
      const text = `${capitalized(nodes(...pids))} cannot reach ${which} still listed: ${some(members, '; ')}.`
      const next =
        diagnosis.cause === 'refused'
          ? 'Compare their secrets and cluster names, and finish each step of a rotation before the next.'
          : 'Check the logs of those processes, which may be unable to join. If they have joined, the cluster is split: check the network.'
      return { text, next, mark: 'misses members' }
    }
    case 'job-twice': {
      const text = `The job “${subject}” is running ${pids.length} times, on ${nodes(...pids)}.`
      const next = 'Check that they reach each other, and that the job obeys its signal.'
      return { text, next, mark: 'job runs twice' }
    }
    case 'job-nowhere': {
      const { name, group, stopping } = detail
      const text = `The job “${name}” is running nowhere, although it has subscribers on ${nodes(...pids)}.`
      const next =
        stopping.length > 0
          ? `Its last run, on ${nodes(...stopping)}, was aborted but has not ended: make the job obey its signal.`
          : `Check that they reach ${group === '' ? 'their peers' : `a leader of the store “${group}”`}.`
      return { text, next, mark: 'job waits' }
    }
  }
}

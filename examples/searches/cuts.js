/**
 * Checks progress while only three of five nodes are fully connected. Pass `checkProgress` a
 * protocol that emits only its commits. Raft with PreVote fails unless it also has CheckQuorum
 * (Howard and Abraham 2020). The built-in Raft passes.
 */
import { simulate } from 'rx-cluster/testing'
import { timer } from 'rxjs'

const links = ['1-2', '1-3', '1-4', '1-5', '2-3', '2-4', '2-5', '3-4', '3-5', '4-5']

/** Cuts all links of two nodes, except one link. */
function cutsAround(pair) {
  const [first, second] = pair.split('-')
  const theirs = links.filter((link) => link.includes(first) || link.includes(second))
  return theirs.map((kept) => theirs.filter((link) => link !== kept))
}

export function checkProgress(commits) {
  const protocol = (node, local) => commits(node, local, timer(4_000, 500))
  for (const cuts of links.flatMap(cutsAround)) {
    simulate({ peers: 5, connected: true, strict: false, protocol }, (world) => {
      world.run(2_000) // elects a leader
      for (const link of cuts) world.inject(`cut ${link}`)
      world.run(2_000) // what comes before the first command does not count
      let hasCommitted = false
      world.trace.subscribe(({ type }) => {
        hasCommitted ||= type === 'output'
      })
      world.eventually(`a commit without ${cuts}`, 10_000, () => hasCommitted)
    })
  }
}

/** The order of the test files: those that take longest begin first, so that none ends alone. */
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/**
 * Longest first, and none that shares its process: a worker is reused only for the next file in line.
 * The runs under real faults mostly wait, so they begin beside the others.
 */
const LONGEST = [
  'node/leftovers',
  'dashboard/browser',
  'raft/consensus/raft/planted-bugs',
  'bench/bench',
  'docs/code-blocks',
  'cli/store',
  'testing/explore/planted',
  'faults/scenarios',
  'examples/tutorial',
  'cli/up',
  'deploy/deploy',
  'deploy/how-to',
  'faults/soak',
]

/** Its nine processes need both cores of a small machine, so it runs when the others are ending. */
const LAST = 'faults/raft'

/** Returns the place of a file in the list, or the number after the last for all others. */
function rankOf({ moduleId }: TestSpecification): number {
  const path = moduleId.replace(/(\.slow|\.isolated)?\.test\.ts$/, '')
  if (path.endsWith(`/test/${LAST}`)) return LONGEST.length + 1
  const rank = LONGEST.findIndex((name) => path.endsWith(`/test/${name}`))
  return rank === -1 ? LONGEST.length : rank
}

/** Sorts the listed files to the front, and leaves the others in the order of Vitest. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    return sorted.toSorted((a, b) => rankOf(a) - rankOf(b))
  }
}

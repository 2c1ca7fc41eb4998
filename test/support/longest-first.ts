/** The order of the test files: those that take longest begin first, so that none ends alone. */
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/**
 * Longest first, and none that shares its process: a worker is reused only for the next file in line.
 * The runs under real faults mostly wait, so they begin beside the others.
 */
const LONGEST = [
  'test/node/leftovers',
  'test/dashboard/browser',
  'test/raft/consensus/raft/planted-bugs',
  'tools/bench/test/bench',
  'test/docs/code-blocks',
  'test/cli/store',
  'test/testing/explore/planted',
  'tools/faults/test/scenarios',
  'test/examples/tutorial',
  'test/cli/up',
  'test/examples/deploy/deploy',
  'test/examples/deploy/how-to',
  'tools/faults/test/soak',
]

/** Its nine processes need both cores of a small machine, so it runs when the others are ending. */
const LAST = 'tools/faults/test/raft'

/** Returns the place of a file in the list, or the number after the last for all others. */
function rankOf({ moduleId }: TestSpecification): number {
  const path = moduleId.replace(/(\.slow|\.isolated)?\.test\.ts$/, '')
  if (path.endsWith(`/${LAST}`)) return LONGEST.length + 1
  const rank = LONGEST.findIndex((name) => path.endsWith(`/${name}`))
  return rank === -1 ? LONGEST.length : rank
}

/** Sorts the listed files to the front, and leaves the others in the order of Vitest. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    return sorted.toSorted((a, b) => rankOf(a) - rankOf(b))
  }
}

/** The order of the test files: those that take longest begin first, so that none ends alone. */
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** Longest first. The runs under real faults mostly wait, so they begin beside the others. */
const LONGEST = [
  'faults/raft',
  'faults/soak',
  'docs/code-blocks',
  'raft/consensus/raft/planted-bugs',
  'testing/explore/explore',
  'bench/bench',
  'examples/programs',
  'faults/scenarios',
  'raft/replication/store',
  'testing/explore/planted',
  'testing/explore/planted-election',
  'guards/toolchain.slow',
  'testing/marbles/files',
]

/** Returns the place of a file in the list, or the number after the last for all others. */
function rankOf({ moduleId }: TestSpecification): number {
  const rank = LONGEST.findIndex((name) => moduleId.endsWith(`/test/${name}.test.ts`))
  return rank === -1 ? LONGEST.length : rank
}

/** Sorts the listed files to the front, and leaves the others in the order of Vitest. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    return sorted.toSorted((a, b) => rankOf(a) - rankOf(b))
  }
}

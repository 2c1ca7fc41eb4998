/** Writes what `.ci/summary.js` reads: the counts, the files that have failed, the reasons of skips, and each file's CPU time. */
import { writeFileSync } from 'node:fs'
import { relative } from 'node:path'
import type { Reporter, TestCase, TestModule } from 'vitest/node'

/** A test gives its reason to `skip`, or has "(skipped: …)" in its title or that of its suite. */
function reasonOf(test: TestCase): string {
  const { note } = test.result() as { note?: string }
  return note ?? /\(skipped: (.*?)\)/.exec(test.fullName)?.[1] ?? `"${test.name}" does not apply to this system`
}

const pathOf = ({ moduleId }: TestModule): string => relative('.', moduleId)

/** The projects `quick` and `tagged` share files, and each leaves out the cases of the other. */
export const runsElsewhere = ({ project, tags }: TestCase): boolean => project.name === (tags.includes('slow') ? 'quick' : 'tagged')

function skipsOf(file: TestModule): { title: string; skipped: string }[] {
  const reasons = [...file.children.allTests('skipped')].filter((test) => !runsElsewhere(test)).map((test) =>
    file.state() === 'failed' && test.options.mode === 'run' ? 'its set-up has failed' : reasonOf(test),
  )
  return [...new Set(reasons)].map((skipped) => ({
    title: `${reasons.filter((one) => one === skipped).length} of ${pathOf(file)}`,
    skipped,
  }))
}

function costOf(file: TestModule): { path: string; seconds: number } {
  // A file whose process has died has no figure.
  const { cpuSeconds = 0 } = file.meta() as { cpuSeconds?: number }
  return { path: pathOf(file), seconds: cpuSeconds }
}

export const resultsReporter = (path: string): Reporter => ({
  onTestRunEnd(files) {
    const count = (state: 'passed' | 'failed') => files.flatMap((file) => [...file.children.allTests(state)]).length
    // A file whose process has died stays pending.
    const failed = files.filter((file) => !['passed', 'skipped'].includes(file.state())).map(pathOf)
    const rerun = failed.length === 0 ? undefined : `npx vitest run ${failed.join(' ')}`
    writeFileSync(path, JSON.stringify({ passed: count('passed'), failed: count('failed'), steps: files.flatMap(skipsOf), rerun, files: files.map(costOf) }))
  },
})

/** Vitest's default reporter, except that the cases of the other suite do not count as skipped. */
import { DefaultReporter, type RunnerTask, type TestCase, type TestModule } from 'vitest/node'
import { runsElsewhere } from './results-reporter.ts'

/** Where the cases run that a project leaves out. */
const OTHER_SUITES = [
  { project: 'quick', otherProject: 'tagged', suite: 'slow', command: 'npm run test:slow' },
  { project: 'tagged', otherProject: 'quick', suite: 'quick', command: 'npm test' },
]

function removeTasks(task: RunnerTask | undefined, ids: ReadonlySet<string>): void {
  if (task?.type !== 'suite') return
  task.tasks = task.tasks.filter(({ id }) => !ids.has(id))
  for (const child of task.tasks) removeTasks(child, ids)
}

export class SuiteReporter extends DefaultReporter {
  /** The number of cases that belong to the other suite, by the id of their file. */
  readonly #leftOut = new Map<string, number>()
  /** The ids of the files that have no other case. */
  readonly #emptied = new Set<string>()

  /** Vitest takes its counts from this tree of tasks. The worker runs a copy of its own. */
  override onTestModuleCollected(file: TestModule): void {
    const cases = [...file.children.allTests()].filter(runsElsewhere)
    this.#leftOut.set(file.id, cases.length)
    removeTasks(this.ctx.state.idMap.get(file.id), new Set(cases.map(({ id }) => id)))
    super.onTestModuleCollected(file)
  }

  override onTestCaseResult(test: TestCase): void {
    if (!runsElsewhere(test)) super.onTestCaseResult(test)
  }

  protected override printTestModule(file: TestModule): void {
    const isEmpty = file.state() === 'skipped' && [...file.children.allTests()].length === 0
    if (isEmpty && this.#leftOut.get(file.id)) {
      this.#emptied.add(file.id)
    } else {
      this.#emptied.delete(file.id)
      super.printTestModule(file)
    }
  }

  override reportTestSummary(...[files, ...rest]: Parameters<DefaultReporter['reportTestSummary']>): void {
    super.reportTestSummary(files.filter(({ id }) => !this.#emptied.has(id)), ...rest)
    const filesOf = (project: string) => files.filter(({ projectName }) => projectName === project)
    for (const { project, otherProject, suite, command } of OTHER_SUITES) {
      const count = filesOf(project).reduce((sum, { id }) => sum + (this.#leftOut.get(id) ?? 0), 0)
      if (count === 0 || filesOf(otherProject).length > 0) continue
      this.log(` ${count} more ${count === 1 ? 'case belongs' : 'cases belong'} to the ${suite} suite: ${command}\n`)
    }
  }
}

/** Finds what has happened in no seed, although the scenario seems to be about it. */
import { DECLARED_FAKES } from '../../simulation/async/fakes/fake.ts'
import type { Counts, ExploreWarning, Subject } from '../../simulation/census/counts.ts'
import type { Scenario } from '../scenario.ts'

/** With fewer commands or calls than this, faults alone may explain why none succeeded. */
const ATTEMPTS_MIN = 5

/** Matches the name of a declaration, and the parameters of an arrow function. */
const BINDING = /\b(?:const|let|var|function|class)\s+\w+|(?:\w+|\([^()]*\))\s*=>/g

/** Numbers by outcome. */
export type Outcomes = Readonly<Record<string, number>>

/** Returns a subject's names in alphabetical order, each with the outcomes that occurred. */
export function rowsOf(counts: Counts, subject: Subject): (readonly [string, Outcomes])[] {
  const byName = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number =>
    a < b ? -1 : 1
  return [...(counts.get(subject) ?? [])]
    .sort(byName)
    .map(([name, outcomes]) => [
      name,
      Object.fromEntries([...outcomes].filter(([, count]) => count > 0).sort(byName)),
    ])
}

/** Writes outcomes as `5 ok, 2 OVERLOADED`. */
export function outcomesText({ ok = 0, ...others }: Outcomes): string {
  return Object.entries({ ok, ...others })
    .map(([outcome, count]) => `${count} ${outcome}`)
    .join(', ')
}

/** Yields a warning for each absence in the counts of a whole search. */
export function* absencesIn(
  counts: Counts,
  scenario: Scenario,
  seeds: number,
): Iterable<ExploreWarning> {
  const isEnough = (outcomes: Outcomes): boolean =>
    totalOf(outcomes) >= Math.min(seeds, ATTEMPTS_MIN)
  if (scenario.commands !== undefined && !counts.has('command'))
    yield warning(
      'no commands',
      '`commands` returned none in any seed',
      'Return a list of { atMs, pid, name }',
    )
  for (const [name, outcomes] of rowsOf(counts, 'command')) {
    if (outcomes['taken'] || !isEnough(outcomes)) continue
    const remedy = 'Subscribe to the commands before they come, and check their name and time'
    yield warning(
      `command ${name} never taken`,
      `no protocol acted on any of ${outcomes['sent']}`,
      remedy,
    )
  }
  const handlers = new Map(rowsOf(counts, 'handler'))
  for (const [name, outcomes] of handlers) {
    // The replies of a NestJS handler are not observed, so its open streams may have had some.
    const isObserved = counts.get('handler')?.get(name)?.has('replies')
    if (outcomes['ok'] || outcomes['replies'] || (!isObserved && openOf(outcomes) > 0)) continue
    const isCalled = Object.keys(outcomes).length > 0
    const problem = isCalled ? `its calls: ${outcomesText(outcomes)}` : 'the handler sent no reply'
    const remedy = isCalled
      ? 'Look at its errors with the option `failed`, and at what it waits for'
      : 'Add a command that calls it, and let it return a reply'
    yield warning(`${name} never answered`, problem, remedy)
  }
  for (const [name, outcomes] of rowsOf(counts, 'caller')) {
    // A stream, or the watch of a store, often ends only with its caller.
    const mayBeServed = openOf(outcomes) > (handlers.has(name) ? 0 : totalOf(outcomes) / 2)
    if (outcomes['ok'] || mayBeServed || !isEnough(outcomes)) continue
    const remedy =
      'Subscribe to a handler of this name on the node that is called, and check the timeout'
    yield warning(`${name} never answered`, `its callers got ${outcomesText(outcomes)}`, remedy)
  }
  for (const [name, outcomes] of rowsOf(counts, 'method')) {
    if (outcomes['ok'] || !isEnough(outcomes)) continue
    yield warning(
      `${name} never answered`,
      `its calls: ${outcomesText(outcomes)}`,
      'Look at the error of its `call` events',
    )
  }
  for (const name of uncalledFakes(counts, scenario))
    yield warning(
      `${name} never called`,
      'no process called this fake',
      'Pass it to your code, and add a command that needs it',
    )
  if (scenario.fakeFaults && !counts.has('method'))
    yield warning(
      'no fakes',
      'fakeFaults found no call to attack',
      'Wrap your databases and APIs with fake()',
    )
  for (const [name, { heard, published = 0 }] of rowsOf(counts, 'topic')) {
    const remedy = 'Subscribe to both publish() and listen(), with the same topic and subject'
    if (!heard)
      yield warning(`${name} never heard`, `no listener got any of ${published} messages`, remedy)
  }
  if (!counts.has('output'))
    yield warning(
      'no output',
      'no protocol emitted a value in any seed',
      'Emit each success, or pass it to local.output',
    )
  for (const [name, { read }] of rowsOf(counts, 'check')) {
    const remedy = 'Compare the fields that it reads with those of the outputs'
    if (!read) yield warning(`${name} checked nothing`, 'the check recognized no output', remedy)
  }
  if (counts.get('run')?.has('checks') !== true)
    yield warning(
      'no checks',
      'the scenario registers no check',
      'Call world.check or world.always in `checks`',
    )
}

/**
 * A fake at module level may belong to another scenario. It counts as this one's if a run has
 * touched it, or if the text of `protocol` uses its name without declaring it.
 */
function uncalledFakes(counts: Counts, { protocol, async }: Scenario): readonly string[] {
  const code = String(protocol).replaceAll(/(['"]).*?\1|\/\/.*/g, '')
  const locals = new Set(code.match(BINDING)?.flatMap((binding) => binding.split(/\W+/)))
  const isFake = (word: string): boolean => DECLARED_FAKES.has(word) && !locals.has(word)
  const mentioned = async === true ? code.split(/\W+/).filter(isFake) : []
  const fakes = rowsOf(counts, 'fake')
  const isCalled = (name: string): boolean =>
    fakes.some(([other, { calls }]) => calls && `${other}.`.startsWith(`${name}.`))
  return [...new Set([...fakes.map(([name]) => name), ...mentioned])].filter(
    (name) => !isCalled(name),
  )
}

function totalOf(outcomes: Outcomes): number {
  return Object.values(outcomes).reduce((sum, count) => sum + count, 0)
}

/** Returns the number of calls that neither succeeded nor failed. */
function openOf({ cancelled = 0, unfinished = 0 }: Outcomes): number {
  return cancelled + unfinished
}

function warning(name: string, problem: string, remedy: string): ExploreWarning {
  return { name, problem, remedy }
}

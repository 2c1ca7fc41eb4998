/** Judges what the clients of a store have seen. */
import { keyValueModel, linearizable, renderHistory } from '../../../dist/testing.js'

/** @param results of all clients. @returns the totals, and a line for each problem */
export function judge(results) {
  const problems = []
  const operations = results.flatMap((result) => result.operations)
  const { verdict, window = [] } = linearizable(operations, keyValueModel)
  if (verdict === 'no') problems.push(`not linearizable:\n${renderHistory(window)}`)
  const { all, watchGaps } = compareWatchers(results, problems)
  const written = new Set([...all.values()].map(([, , , value]) => value))
  const lost = operations.filter(({ input, end }) => {
    return input.type === 'write' && end !== Infinity && !written.has(input.value)
  })
  for (const { input } of lost.slice(0, 5)) {
    problems.push(`${input.value} was answered, and no watcher has seen it`)
  }
  return {
    operations: operations.length,
    answered: operations.filter(({ end }) => end !== Infinity).length,
    linearizable: verdict,
    lost: lost.length,
    watchGaps,
    tokensTwice: checkTokens(results, problems),
    miscounted: checkCount(results, problems),
    problems,
  }
}

/** Each watcher has each change once and in order, from its first one on. */
function compareWatchers(results, problems) {
  const all = new Map()
  for (const { changes } of results) {
    for (const change of changes) all.set(change[0], change)
  }
  let watchGaps = 0
  for (const [client, { changes }] of results.entries()) {
    const own = changes.map(([revision]) => revision)
    const first = own[0] ?? Infinity
    const last = own.at(-1)
    const expected = [...all.keys()]
      .filter((revision) => revision >= first && revision <= last)
      .toSorted((a, b) => a - b)
    if (`${expected}` === `${own}`) continue
    watchGaps++
    const at = own.findIndex((revision, index) => revision !== expected[index])
    problems.push(`watcher ${client + 1} has ${own[at]} where ${expected[at]} is next`)
  }
  return { all, watchGaps }
}

/** Tokens are different, and grow from grant to grant. */
function checkTokens(results, problems) {
  const tokens = results.flatMap((result) => result.tokens).toSorted((a, b) => a.atMs - b.atMs)
  const wrong = tokens.filter(({ token }, at) => at > 0 && token <= tokens[at - 1].token)
  for (const { token } of wrong.slice(0, 5)) problems.push(`the token ${token} is not larger`)
  return wrong.length
}

/** Every counted step is there, and at most those without an answer as well. */
function checkCount(results, problems) {
  const sum = (name) => results.reduce((total, { counts }) => total + counts[name], 0)
  const [certain, unknown] = [sum('certain'), sum('unknown')]
  const total = Math.max(...results.map((result) => result.total))
  if (total >= certain && total <= certain + unknown) return 0
  problems.push(`counted to ${total}, and ${certain} to ${certain + unknown} were expected`)
  return total < certain ? certain - total : total - certain - unknown
}

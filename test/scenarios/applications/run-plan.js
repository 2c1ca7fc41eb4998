/** Simulates the plan of an application, shrinks it, and describes its history. */
import { simulateAsync } from 'rx-cluster/testing'
import { Subscription } from 'rxjs'
import { startProcess } from './application.js'
import { calmOptions, operateCalmly, startCalmProcess } from './calm-operate.js'
import { judge, nameOf } from './judges.js'
import { operate } from './operate.js'
import { smallerThan } from './plan.js'
import { observeWarnings } from './simulator-internals.js'
import { operateWithFaults } from './wait-faults.js'

/**
 * Simulates a plan. Returns its history, and the time at which each symptom was first seen.
 *
 * @param onStart is called with the simulated world, before any time has passed
 */
export async function runPlan(plan, plant, { onStart } = {}) {
  const history = { processes: [], calls: [], scopes: [], troubles: [], warnings: [] }
  const [start, run] = plan.nodes
    ? [startCalmProcess, plan.faults ? operateWithFaults : operateCalmly]
    : [startProcess, operate]
  const protocol = (node) => start(plan, history, node, plant)
  const conditions = { delay: { kind: 'uniform', fromMs: 1, toMs: plan.delayMs ?? 1 } }
  const lifetime = new Subscription()
  const options = plan.nodes ? await calmOptions(plan, history, lifetime) : { peers: 3 }
  let found
  try {
    await simulateAsync({ seed: plan.seed, protocol, conditions, ...options }, (world) => {
      history.world = world
      // A hint does not say when a node has warned.
      observeWarnings(world, (text) => history.warnings.push({ text, atMs: world.nowMs }))
      onStart?.(world)
      return run(plan, history)
    })
    found = judge(history, plan)
  } catch (error) {
    found = [['simulator', error.message.replace(/\d+/g, 'N').slice(0, 150), history.world?.nowMs]]
  }
  lifetime.unsubscribe()
  const symptoms = found.toReversed().map(([check, text, atMs]) => [`${check}: ${text}`, atMs])
  return { history, symptoms: new Map(symptoms) }
}

/** Returns the smallest plan that still has a symptom with this text. */
export async function shrink(plan, text) {
  const hasSymptom = async (one) =>
    [...(await runPlan(one)).symptoms.keys()].some((symptom) => symptom.includes(text))
  for (let at = 0, candidates = [...smallerThan(plan)]; at < candidates.length;) {
    if (!(await hasSymptom(candidates[at]))) at++
    else candidates = [...smallerThan((plan = candidates[at]))]
  }
  return plan
}

/** Returns the waits whose result differs from their publisher's last one. */
function changesOf(waits) {
  const results = new Map()
  return waits.filter(({ self, kind, isTrue }) => {
    const key = `${self.pid} ${kind}`
    const isChange = results.get(key) !== isTrue
    results.set(key, isTrue)
    return isChange
  })
}

export function printHistory(history) {
  const { calls, scopes, processes, troubles, warnings, listeners = [], waits = [] } = history
  const lines = [
    ...changesOf(waits).map((wait) => [wait, `WAITS for ${wait.kind} are ${wait.isTrue}`]),
    ...listeners.map(({ self, kind, startMs, readyMs, heard, gaps }) => [
      { self, startMs, endMs: readyMs },
      `LISTEN to ${kind}: heard ${heard.length}, missed ${JSON.stringify(gaps)}`,
    ]),
    ...calls.map((call) => [
      call,
      `#${call.id} ${nameOf(call.step)} in ${call.scope.kind}: ${call.message ?? 'ok'}`,
    ]),
    ...scopes.map((run) => [
      run,
      `${run.kind} runs ${run.name ?? `#${run.call?.id}`}, aborted ${run.abortMs ?? 'never'}`,
    ]),
    ...processes.map((self) => [{ self, startMs: self.closingMs, endMs: self.closedMs }, 'CLOSE']),
    ...processes.map((self) => [
      { self, startMs: self.storeClosingMs, endMs: self.storeClosedMs },
      'STORE CLOSE',
    ]),
    ...troubles.map((trouble) => [{ ...trouble, self: trouble }, trouble.kind.toUpperCase()]),
    ...warnings.map(({ text, atMs }) => [{ startMs: atMs, endMs: atMs }, `WARNING ${text}`]),
  ]
  for (const [{ self, startMs, endMs }, text] of lines
    .filter(([{ startMs }]) => startMs !== undefined)
    .toSorted(([one], [other]) => one.startMs - other.startMs))
    console.log(`${Math.round(startMs)} to ${Math.round(endMs)}, node ${self?.pid ?? '?'}: ${text}`)
  for (const limit of history.limits ?? []) console.log(`A true without delivery, because ${limit}`)
}

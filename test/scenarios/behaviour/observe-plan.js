/**
 * Simulates a plan, and returns its observations for `check:behaviour`. The scenarios report each
 * one by calling `observe(kind, source, value, timesMs)`. `tools/checks/behaviour/compare.js` describes
 * these fields.
 */
import { runPlan } from '../applications/run-plan.js'
import { observeFrames } from '../applications/simulator-internals.js'
import { observeHistory } from './observe-history.js'
import { runProgram } from './run-program.js'
import { frameText, valueText } from './value-text.js'

/** Simulates a plan of `npm run applications`, and returns its simulated bus, if it has one. */
async function runApplication(plan, observe, { onStart }) {
  const { history, symptoms } = await runPlan(plan, undefined, { onStart })
  // `runPlan` returns an error of the simulation as a symptom.
  const failure = [...symptoms.keys()].find((symptom) => symptom.startsWith('simulator: '))
  if (failure !== undefined) throw new Error(failure)
  observeHistory(history, observe)
  for (const [symptom, atMs] of symptoms) observe('broken promise', symptom, true, [atMs])
  return history.server
}

/**
 * Returns the observations of a plan. Throws if the simulation fails or does nothing.
 *
 * @param withFrames whether to add every frame and dial, and every subject published on the bus
 */
export async function observePlan(plan, { withFrames }) {
  const observations = []
  function observe(kind, source, value, timesMs = []) {
    observations.push({ kind, source, value: valueText(value), timesMs })
  }
  const frames = []
  let frameCount = 0
  function onStart(world) {
    observeFrames(world, (from, to, frame) => {
      frameCount++
      if (!withFrames) return
      const value = `${from}>${to} ${frame === undefined ? 'dial' : frameText(frame)}`
      frames.push({ kind: 'frame', source: 'the network', value, timesMs: [world.nowMs] })
    })
  }
  const run = plan.program === undefined ? runApplication : runProgram
  const bus = await run(plan, observe, { onStart })
  if (observations.length === 0) throw new Error('no call had a result')
  if (frameCount === 0) throw new Error('no frame was seen')
  if (bus?.published.length === 0) throw new Error('nothing was published on the bus')
  // A message without a subscriber causes no frame.
  if (withFrames) for (const subject of bus?.published ?? []) observe('subject', 'the bus', subject)
  return [...observations, ...frames]
}

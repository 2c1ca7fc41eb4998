/**
 * Every use that the applications make of the simulator's private members. Keep such uses here:
 * `check:behaviour` takes the other checkout's copy of this file if that checkout has other names.
 */

/** Calls `observe` with the text of each warning of a node, at the time of the warning. */
export function observeWarnings(world, observe) {
  world.runStats.hint = (_, text) => observe(text)
}

/** Calls `observe(from, to, frame)` for each frame that leaves a process. A dial has no frame. */
export function observeFrames(world, observe) {
  world.network.tap = observe
}

/**
 * Returns a function that blocks a process for `workMs`, as a synchronous listener does: its clock
 * moves on at once, and nothing else of it runs until the world has caught up.
 */
export function workOf(world, pid, workMs) {
  if (workMs === undefined) return () => {}
  const { process } = world.cluster.instances.get(pid)
  let untilMs = 0
  Object.defineProperty(process, 'nowMs', { get: () => Math.max(untilMs, world.nowMs) })
  for (const name of ['runTimer', 'receive']) {
    const run = process[name].bind(process)
    process[name] = (task) => {
      if (world.nowMs < untilMs && !process.paused) {
        process.pause()
        world.clock.at(untilMs, () => process.resume(true))
      }
      run(task)
    }
  }
  return () => void (untilMs = process.nowMs + workMs)
}

/** The two ends of a contender, each in a process of its own, and how a benchmark calls them. */
import { Worker } from '../runner/worker-pool.js'

const PROGRAM = new URL('pair-end.js', import.meta.url)

/**
 * Opens a far and a near end, gives each the other's address, and runs `use` with both. Both
 * processes end with `use`.
 *
 * `far.call(name, ...args)` calls a function of that end and resolves with its result.
 *
 * @param benchmark its ends are in `<benchmark>-ends.js`
 * @param world passed to both ends
 */
export async function withPair(benchmark, contender, world, use) {
  const workers = ['far', 'near'].map((side) => {
    const options = { settings: { benchmark, contender, side, world }, execArgv: process.execArgv }
    return new Worker(`${benchmark}, ${contender}, ${side}`, PROGRAM, options)
  })
  const [far, near] = workers.map((worker) => ({ call: (name, ...args) => worker.call('call', { name, args }) }))
  try {
    const [farAddress, nearAddress] = await Promise.all(workers.map((one) => one.whileProgressing('open', one.hello)))
    await Promise.all([far.call('connect', nearAddress), near.call('connect', farAddress)])
    const result = await use({ far, near })
    await Promise.all([near.call('close'), far.call('close')])
    // They exit by themselves, so that a profiler can write its file.
    for (const { child } of workers) if (child.connected) child.disconnect()
    return result
  } catch (error) {
    for (const worker of workers) void worker.kill()
    throw error
  }
}

/** @returns a function that sends so many further numbered messages, and waits until they have arrived */
export function mover({ far, near }) {
  let sent = 0
  return (count) => {
    const from = sent
    sent += count
    return Promise.all([far.call('received', sent), near.call('send', from, sent)])
  }
}

// One end of a pair. Sends its address to its parent, and then answers calls.
import { settings } from '../../harness/child-commands.js'
import { serve } from '../runner/worker-pool.js'

const { benchmark, contender, side, world } = settings
const { ends } = await import(`./${benchmark}-ends.js`)

const cpuMs = () => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}
const end = { connect: () => undefined, cpuMs, ...(await ends[contender][side](world)) }
serve({ call: async ({ name, args }) => (await end[name](...args)) ?? null }, undefined, end.address ?? null)

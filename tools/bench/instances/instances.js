/** How the costs of a whole application grow with the number of its instances. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

const COSTS = new URL('costs.js', import.meta.url)
/** A hundred instances keep about 3 GB, and a crash needs more for a moment. */
const HEAP_MB = 8_192
const SIZES = [10, 30, 100]
const TRANSPORTS = ['mesh', 'nats']
const COLUMN_WIDTH_MIN = 10

export const about = 'an idle second, a publish, a join, a close, a crash and a restart of NATS among many instances'

/** Takes several minutes. */
export const onlyByName = true

export const options = {
  size: { default: 0, min: 0, about: `the number of instances, from 3; 0 for ${SIZES.join(', ')}` },
  subjects: { default: 5_000, about: 'subjects of the retained map' },
  services: { default: 1, about: 'services that each instance offers' },
  transport: { default: 'all', choices: ['all', ...TRANSPORTS], about: 'how the instances join' },
}

/** @type {(settings: { size: number, subjects: number, services: number, transport: string }, log: (line: string) => void) => Promise<object>} */
export async function run({ size: only, subjects, services, transport: chosen }, log) {
  const rows = []
  for (const size of only === 0 ? SIZES : [Math.max(3, only)]) {
    for (const transport of chosen === 'all' ? TRANSPORTS : [chosen]) {
      log(`measuring ${size} instances (${transport})`)
      const costs = await costsInOwnProcess({ size, subjects, services, bus: transport === 'nats' })
      for (const [event, cost] of Object.entries(costs)) rows.push({ size, event, transport, ...cost })
    }
  }
  return { name: 'instances', subjects, services, rows }
}

/** A measured cluster is never closed, and would burden the next. @type {(settings: object) => Promise<object>} */
async function costsInOwnProcess(settings) {
  const program = `
    import { costsOf } from ${JSON.stringify(COSTS)}
    process.stdout.write(JSON.stringify(await costsOf(${JSON.stringify(settings)})), () => process.exit())`
  const flags = [`--max-old-space-size=${HEAP_MB}`, '--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, flags)
  return JSON.parse(stdout)
}

/** @type {(result: { rows: object[] }) => string[]} */
export function lines({ rows }) {
  const transports = [...new Set(rows.map(({ transport }) => transport))]
  const head = ['instances', 'event', ...transports.flatMap((name) => [`${name} messages`, 'kB', 'CPU ms'])]
  /** The transports stand side by side. @type {Map<string, string[]>} */
  const figures = new Map()
  for (const { size, event, transport, messages, bytes, cpuMs } of rows) {
    const key = `${size} ${event}`
    // The mesh has no server to restart.
    const blanks = Array(3 * transports.indexOf(transport)).fill('')
    const cells = figures.get(key) ?? [`${size}`, event, ...blanks]
    figures.set(key, [...cells, messages.toFixed(0), (bytes / 1_000).toFixed(1), cpuMs.toFixed(1)])
  }
  const widths = head.map((text) => Math.max(COLUMN_WIDTH_MIN, text.length + 2))
  return [head, ...figures.values()].map((row) => row.map((text, column) => text.padStart(widths[column])).join(''))
}

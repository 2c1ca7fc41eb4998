/** How the costs of a whole application grow with the number of its instances. */
const SIZES = [10, 30, 100]
const COLUMN_WIDTH = 11

export const about = 'an idle second, a publish, a join, a close and a crash among many instances'

/** Takes several minutes. */
export const onlyByName = true

export const options = {
  size: { default: 0, min: 0, about: `the number of instances, from 3; 0 for ${SIZES.join(', ')}` },
  subjects: { default: 5_000, about: 'subjects of the retained map' },
  bus: { default: false, about: 'find each other over a bus, as on NATS' },
}

/** @type {(settings: { size: number, subjects: number, bus: boolean }, log: (line: string) => void) => Promise<object>} */
export async function run({ size: only, subjects, bus }, log) {
  // Every other benchmark loads this file too, and needs neither Nest nor Socket.IO.
  const { costsOf } = await import('./costs.js')
  const rows = []
  for (const size of only === 0 ? SIZES : [Math.max(3, only)]) {
    log(`measuring ${size} instances`)
    const costs = await costsOf({ size, subjects, bus })
    for (const [event, cost] of Object.entries(costs)) rows.push({ size, event, ...cost })
  }
  return { name: 'instances', subjects, bus, rows }
}

/** @type {(result: { rows: object[] }) => string[]} */
export function lines({ rows }) {
  const figures = rows.map(({ size, event, messages, bytes, cpuMs }) => [
    `${size}`,
    event,
    messages.toFixed(0),
    (bytes / 1_000).toFixed(1),
    cpuMs.toFixed(1),
  ])
  const head = ['instances', 'event', 'messages', 'kB', 'CPU ms']
  return [head, ...figures].map((row) => row.map((text) => text.padStart(COLUMN_WIDTH)).join(''))
}

/** The cells of the `busy` benchmark, and the options that choose them. */

/**
 * One measurement, with processes of its own.
 *
 * @typedef {object} Cell
 * @property {string} workload
 * @property {string} load
 * @property {string} end which process is busy; for `lock`, the members are the receivers
 * @property {string} transport
 * @property {number} share the percentage of the thread that the other work wants
 * @property {number} turnMs how long the other work runs before it yields
 */

/**
 * What the sender offers.
 *
 * @typedef {object} Load
 * @property {number} perSecond
 * @property {number} [workMs] how long the receiver works on each item
 * @property {number} [bytes] the size of each item, or of the reply to each call
 * @property {boolean} [isExcess] whether it is meant to be more than the receiver can handle
 */

/** @type {Record<string, Load>} */
export const LOADS = {
  steady: { perSecond: 150, workMs: 2 },
  backlog: { perSecond: 600, workMs: 2, isExcess: true },
  cheap: { perSecond: 5_000, isExcess: true },
  bytes: { perSecond: 250, bytes: 20_000 },
  none: { perSecond: 0 },
}

/** @type {Record<string, string[]>} */
const CHOICES = {
  workload: ['inbox', 'pid', 'oneOf', 'stream', 'topic', 'nest', 'nest-event', 'http', 'lock'],
  load: Object.keys(LOADS),
  end: ['receiver', 'sender'],
  transport: ['zeromq', 'hardened', 'tls', 'nats'],
}

/** The values of whatever neither an option nor a row of `DEFAULT_RUN` chooses. */
const USUAL = {
  workload: 'oneOf',
  load: 'backlog',
  end: 'receiver',
  transport: 'tls',
  share: '100',
  turnMs: '100',
}

const DEFAULT_RUN = [
  { workload: 'oneOf', load: 'steady', transport: 'all' },
  { workload: 'nest,http', load: 'steady' },
  { workload: 'oneOf', load: 'bytes', end: 'sender', transport: 'zeromq,tls' },
  { workload: 'http', load: 'bytes', end: 'sender' },
  { workload: 'stream,topic', load: 'bytes', transport: 'zeromq,tls' },
  { workload: 'inbox,oneOf,topic,nest-event,lock' },
]

/** @type {(name: keyof Cell, about: string) => import('../../harness/options.js').Option} */
const list = (name, about) => ({
  default: '',
  value: 'a,b',
  about: `${about} (usually ${USUAL[name]})`,
})

export const CELL_OPTIONS = {
  workload: list('workload', `${CHOICES.workload.join(', ')}, or all`),
  load: list('load', 'steady (30% of the thread), backlog, cheap, bytes (5 MB/s) or none'),
  end: list('end', 'the busy process: receiver, or sender, which makes the calls'),
  transport: list('transport', `${CHOICES.transport.join(', ')}, or all`),
  share: list('share', 'the percentage of the thread that the other work wants'),
  turnMs: list('turnMs', 'how long the other work runs before it yields'),
}

/**
 * Returns every combination of the chosen values. Unless a workload or a load is chosen, the other
 * options change the cells of the default run.
 *
 * @type {(settings: Record<string, any>) => Cell[]}
 */
export function cellsOf(settings) {
  const rows = settings.workload || settings.load ? [{}] : DEFAULT_RUN
  return rows.flatMap((row) => {
    let cells = [{}]
    for (const [name, usual] of Object.entries({ ...USUAL, ...row })) {
      const values = valuesOf(name, settings[name] || usual)
      cells = cells.flatMap((cell) => values.map((value) => ({ ...cell, [name]: value })))
    }
    return cells
  })
}

/** @type {(cell: Cell) => string} */
export function titleOf({ workload, load, end, transport, share, turnMs }) {
  const over = workload === 'http' ? '' : ` on ${transport}`
  return `${workload}${over}, ${load}, ${end} ${share}% × ${turnMs} ms`
}

/** @type {(name: string, text: string) => (string | number)[]} */
function valuesOf(name, text) {
  const choices = CHOICES[name]
  if (choices !== undefined && text === 'all') return choices
  const max = name === 'share' ? 100 : 10_000
  return text.split(',').map((value) => {
    if (choices?.includes(value)) return value
    if (choices === undefined && Number(value) >= 1 && Number(value) <= max) return Number(value)
    throw new Error(`--${name} takes ${choices?.join(', ') ?? `1 to ${max}`}, not "${value}"`)
  })
}

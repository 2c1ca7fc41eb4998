/** Shows the demo's progress: a live table on a terminal, and log lines otherwise. */
import { formatInteger } from '../numbers.ts'
import { paint } from '../colors.ts'

const BAR_WIDTH = 24
const REDRAW_MS = 100
const LINE_MS = 1_000

/** The state of one process. */
export interface PeerProgress {
  readonly pid: number
  readonly state: 'starting' | 'connecting' | 'ready' | 'sending' | 'killed' | 'done'
  readonly received: number
  readonly expected: number
}

/** Prints progress until `end` is called. */
export interface ProgressView {
  /** Prints a line, except on a terminal, which shows only the table. */
  log(line: string): void
  /** Prints the final state. */
  end(): void
}

/** Starts printing progress to `out`. @param rows returns the current state */
export function progressView(
  out: NodeJS.WriteStream,
  rows: () => readonly PeerProgress[],
): ProgressView {
  return out.isTTY ? terminalView(out, rows) : lineView(out, rows)
}

/** Renders a table with a line for each process. */
export function renderProgress(rows: readonly PeerProgress[]): string[] {
  const expectedMax = Math.max(...rows.map(({ expected }) => expected))
  const width = Math.max('received'.length, formatInteger(expectedMax).length)
  const line = (pid: string, state: string, received: string, bar: string): string =>
    [pid.padStart(3), state.padEnd('connecting'.length), received.padStart(width), bar]
      .join('  ')
      .trimEnd()
  return [
    line('pid', 'state', 'received', ''),
    ...rows.map(({ pid, state, received, expected }) =>
      line(String(pid), state, formatInteger(received), renderBar(received, expected)),
    ),
  ]
}

/** Renders a bar with its percentage. */
export function renderBar(received: number, expected: number): string {
  const fraction = expected === 0 ? 0 : received / expected
  const full = Math.round(fraction * BAR_WIDTH)
  return `${'█'.repeat(full)}${'░'.repeat(BAR_WIDTH - full)} ${Math.floor(fraction * 100)}%`
}

/** Colors the state `killed`, which is the most important word of the table. */
function painted(line: string, out: NodeJS.WriteStream): string {
  return line.replace(/\bkilled\b/, (state) => paint('problem', state, out))
}

function terminalView(out: NodeJS.WriteStream, rows: () => readonly PeerProgress[]): ProgressView {
  let height = 0
  const render = (): void => {
    // Fit the table to the terminal, because the cursor cannot reach lines that have scrolled off.
    const linesMax = Math.max(2, (out.rows ?? 24) - 3)
    const lines = renderProgress(rows())
    const visibleLines =
      lines.length <= linesMax
        ? lines
        : [...lines.slice(0, linesMax - 1), `… ${lines.length - linesMax + 1} more`]
    const cursorUp = height === 0 ? '' : `\u001B[${height}F`
    out.write(cursorUp + visibleLines.map((line) => `\u001B[2K${painted(line, out)}\n`).join(''))
    height = visibleLines.length
  }
  const timer = setInterval(render, REDRAW_MS)
  return {
    log: () => undefined,
    end: () => {
      clearInterval(timer)
      render()
    },
  }
}

function lineView(out: NodeJS.WriteStream, rows: () => readonly PeerProgress[]): ProgressView {
  let reported = 0
  const timer = setInterval(() => {
    const current = rows()
    const received = current.reduce((sum, row) => sum + row.received, 0)
    const expected = current.reduce((sum, row) => sum + row.expected, 0)
    if (received === reported) return
    reported = received
    out.write(`received ${formatInteger(received)} of ${formatInteger(expected)}\n`)
  }, LINE_MS)
  return {
    log: (line) => void out.write(`${line}\n`),
    end: () => clearInterval(timer),
  }
}

/** Runs Python nodes as processes, and reads their lines. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { Program } from '../../tools/harness/program.js'

/** The folder of the example. */
export const PYTHON_DIR = fileURLToPath(new URL('../../examples/python/', import.meta.url))
/** The first Python with the packages of the example; the system Python may have them. */
export const PYTHON = ['python3', '/usr/bin/python3'].find(
  (python) => spawnSync(python, ['-c', 'import msgpack, zmq']).status === 0,
)
/** A suffix for the name of a skipped suite. */
export const SKIP_NOTE = PYTHON === undefined ? ' (skipped: no python3 with zmq and msgpack)' : ''

/** A line that the program prints, as an object. */
export interface OutputLine {
  readonly event: string
  readonly pid?: number
  readonly endpoint?: string
  readonly msgId?: number
  readonly re?: number
  readonly msg?: unknown
  readonly headers?: Readonly<Record<string, string>>
  readonly error?: { readonly code: string; readonly message: string }
  readonly reason?: string
  readonly outcome?: string
  readonly detail?: string
  readonly state?: string
}

const running = new Set<PythonNode>()

/** Kills all running nodes. */
export async function stopAll(): Promise<void> {
  await Promise.all([...running].map((one) => one.stop('SIGKILL')))
}

/** A node that is ended waits up to 5 s for acknowledgements. */
const END_MAX_MS = 30_000

/** One process: `main.py` with these arguments, or after `-c` the program of the next argument. */
export class PythonNode {
  readonly #program: Program
  readonly #parsed: OutputLine[] = []

  constructor(...args: readonly string[]) {
    const program = args[0] === '-c' ? args : [`${PYTHON_DIR}main.py`, ...args]
    const argv = ['-X', 'faulthandler', ...program]
    const env = { ...process.env, PYTHONPATH: PYTHON_DIR, PYTHONDONTWRITEBYTECODE: '1' }
    this.#program = new Program([PYTHON ?? 'python3', ...argv], { env, stdio: ['ignore', 'pipe', 'pipe'] })
    running.add(this)
    void this.ended.then(() => running.delete(this))
  }

  get ended() {
    return this.#program.ended
  }

  get lines(): readonly OutputLine[] {
    for (const line of this.#program.lines.slice(this.#parsed.length)) this.#parsed.push(JSON.parse(line))
    return this.#parsed
  }

  /** Resolves to the first defined result of `select`, which is called after each output. */
  find<T>(select: (lines: readonly OutputLine[]) => T | undefined): Promise<T> {
    return this.#program.until(() => select(this.lines))
  }

  /** Resolves to the first line of this event that matches. */
  async line(
    event: string,
    matches: (line: OutputLine) => boolean = () => true,
  ): Promise<OutputLine> {
    return this.find((lines) => lines.find((line) => line.event === event && matches(line)))
  }

  /** Resolves to the lines of this event once there are `count`. */
  async linesOf(event: string, count: number): Promise<readonly OutputLine[]> {
    return this.find((lines) => {
      const matching = lines.filter((line) => line.event === event)
      return matching.length >= count ? matching : undefined
    })
  }

  /** Resolves to the endpoint that it listens at. */
  async endpoint(): Promise<string> {
    const { endpoint = '' } = await this.line('bound')
    return endpoint
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    // SIGABRT makes it print the stack of every thread.
    const abort = setTimeout(() => this.#program.kill('SIGABRT'), END_MAX_MS)
    const { code, err } = await this.#program.kill(signal)
    clearTimeout(abort)
    if (err.includes('Fatal Python error: Aborted')) throw new Error(`it did not end:\n${err}`)
    return code
  }
}

/** Runs the program `rx-cluster`: the built one in a process of its own, or its sources here. */
import { rm, writeFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { join } from 'node:path'
import { Program } from '../../tools/harness/program.js'
import { runProgram } from '../../src/cli/program.ts'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { vi } from 'vitest'

/** The built program. */
export const MAIN = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

export interface CommandResult {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

/** Runs a command to its end, with empty input. */
export async function command(...args: string[]): Promise<CommandResult> {
  const running = new RunningCommand(...args)
  running.child.stdin.end()
  const { code, out, err } = await running.ended
  return { code, out, err }
}

/**
 * Runs a command in this process, without a build: a process for each would take half a minute.
 * The code is undefined where the command has set none.
 */
export async function commandHere(
  ...args: string[]
): Promise<{ code: number | undefined; out: string; err: string }> {
  let [out, err] = ['', '']
  const spies = [
    vi.spyOn(process.stdout, 'write').mockImplementation((text) => ((out += String(text)), true)),
    vi.spyOn(process.stderr, 'write').mockImplementation((text) => ((err += String(text)), true)),
    vi.spyOn(console, 'log').mockImplementation((text) => void (out += `${text}\n`)),
    vi.spyOn(console, 'error').mockImplementation((text) => void (err += `${text}\n`)),
  ]
  const { exitCode } = process
  try {
    process.exitCode = undefined
    const code = await runProgram(args)
    return { code: code ?? (process.exitCode as number | undefined), out, err }
  } finally {
    process.exitCode = exitCode
    for (const spy of spies) spy.mockRestore()
  }
}

const started = new Set<string>()
let isRunningHere = false

/** As `command`, but only the first use of each command in a file, or one beside another, gets a process. */
export async function quickCommand(...args: string[]): Promise<CommandResult> {
  const name = args.slice(0, args[0] === 'store' ? 2 : 1).join(' ')
  if (isRunningHere || !started.has(name)) return (started.add(name), command(...args))
  const { argv } = process
  process.argv = [process.execPath, MAIN, ...args]
  isRunningHere = true
  try {
    const { code = 0, out, err } = await commandHere(...args)
    return { code, out: out.replace(/\n$/, ''), err }
  } finally {
    process.argv = argv
    isRunningHere = false
  }
}

/** A running command, with its input and its output. */
export class RunningCommand extends Program {
  constructor(...args: string[]) {
    super([process.execPath, MAIN, ...args])
    this.ended = this.ended.then((ending) => ({ ...ending, out: ending.out.replace(/\n$/, '') }))
  }

  writeLine(line: string): void {
    this.child.stdin.write(`${line}\n`)
  }
}

/** Creates a temporary directory with files. */
export async function directory(
  files: Record<string, string | object> = {},
): Promise<AsyncDisposable & { path: string }> {
  const path = tempFolder()
  for (const [name, content] of Object.entries(files)) {
    await writeFile(
      join(path, name),
      typeof content === 'string' ? content : JSON.stringify(content),
    )
  }
  return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) }
}

/** Returns a config of nodes with ipc sockets in a directory. */
export function ipcConfig(path: string, count: number): object {
  const pids = Array.from({ length: count }, (_, index) => index + 1)
  return {
    cluster: 'cli',
    peers: pids.map((pid) => ({ pid, endpoint: `ipc://${path}/node-${pid}` })),
  }
}

/** Runs nodes of one test with `up`, two of which a config names. */
export class UpNodes implements AsyncDisposable {
  readonly #running: RunningCommand[] = []
  readonly path: string
  readonly config: string

  private constructor(path: string) {
    this.path = path
    this.config = join(path, 'c.json')
  }

  static async create(): Promise<UpNodes> {
    const nodes = new UpNodes((await directory()).path)
    await writeFile(nodes.config, JSON.stringify(ipcConfig(nodes.path, 2)))
    return nodes
  }

  start(...args: string[]): RunningCommand {
    const one = new RunningCommand('up', ...args)
    this.#running.push(one)
    return one
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { child } of this.#running) child.kill('SIGKILL')
    await rm(this.path, { recursive: true, force: true })
  }
}

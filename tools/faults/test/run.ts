/** Starts `npm run faults`. */
import { fileURLToPath } from 'node:url'
import { Program } from '../../harness/program.js'

const RUN = fileURLToPath(new URL('../run.js', import.meta.url))
const SOAK = fileURLToPath(new URL('../soak/run.js', import.meta.url))

/** Shorter than the timeout of a test: a run must not outlive it. */
const LIMIT_SECONDS = '50'

/** @param detached in a process group of its own */
export function start(args: readonly string[], detached = false, program = RUN): Program {
  return new Program([process.execPath, program, ...args], { detached })
}

/** Runs a scenario. @returns its result */
export async function runFaults(...args: string[]): Promise<Record<string, unknown>> {
  const limit = args.includes('--limit') ? [] : ['--limit', LIMIT_SECONDS]
  const { code, out, err } = await start([...args, ...limit, '--json']).ended
  const result = JSON.parse(out.trim().split('\n').at(-1) ?? '') as Record<string, unknown>
  if (code !== (result['ok'] === true ? 0 : 1))
    throw new Error(`exit code ${code}:\n${out}\n${err}`)
  return result
}

/** Starts `npm run soak`. */
export function startSoak(...args: string[]): Program {
  return start([...args, '--json'], true, SOAK)
}

/** Runs `npm run soak` to its end. */
export async function runSoak(
  ...args: string[]
): Promise<{ code: number | null; result: Record<string, unknown>; err: string }> {
  const { code, out, err } = await startSoak(...args).ended
  return { code, result: JSON.parse(out) as Record<string, unknown>, err }
}

/** @returns whether a process of the process group of a detached run is alive */
export function isAlive({ child }: Program): boolean {
  try {
    return process.kill(-(child.pid as number), 0)
  } catch {
    return false
  }
}

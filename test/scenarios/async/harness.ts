/** What the async scenarios share: deploys by SIGTERM, and the check that all work ends. */
import { type Observable, Subject, mergeMap } from 'rxjs'
import type { Plan, PlanCommand, Scenario, World } from '../../../src/testing.ts'
import type { Local } from '../../../src/testing.ts'

export interface Output {
  readonly begin?: string
  readonly end?: string
  readonly what?: string
  readonly bug?: string
  readonly exits?: boolean
  readonly entered?: number
  readonly left?: number
  readonly counted?: number
  readonly noted?: string
  readonly isRunning?: boolean
}

/** What the checks read of a trace event. */
interface Seen {
  readonly type: string
  readonly pid: number
  readonly value?: Output
}

export interface App {
  readonly commands: Readonly<Record<string, (ms: number) => Promise<unknown>>>
  close(): Promise<unknown>
}

export interface Tools {
  readonly local: Local
  output(value: Output): void
  /** Runs work that has to end, whatever happens. An error without a code is a bug. */
  track(what: string, work: () => Promise<unknown>): Promise<void>
  /** Returns the function that ends the work. */
  begin(what: string): () => void
}

interface Setup {
  readonly peers: number
  readonly names: readonly string[]
  main(tools: Tools): Promise<App>
  /** Returns what is wrong with an event, if anything. */
  judge?(world: World, plan: Plan): (event: Seen) => string | undefined
}

const HEALED_MS = 6_000
const SETTLE_MS = 70_000

export function asyncScenario({ peers, names, main, judge }: Setup): Scenario {
  return {
    async: true,
    peers,
    minPeers: peers,
    untilMs: HEALED_MS + 2_000,
    recoveryMs: 2_000,
    commands: (random) =>
      Array.from({ length: 14 }, (_, at) => ({
        // In bursts, so that they meet.
        atMs: 500 + Math.floor(random() * 10) * 500 + Math.floor(random() ** 3 * 200),
        pid: 1 + Math.floor(random() * peers),
        name: at < 2 ? 'deploy' : names[Math.floor(random() * names.length)]!,
        args: Math.floor(random() ** 2 * 1_500),
      })),
    protocol: (_, local, commands) => run(main, local, commands),
    checks(world, plan) {
      const open = new Map<string, number>()
      const own = judge?.(world, plan)
      const onEvent = (event: Seen): string | undefined => {
        const { type, pid, value } = event
        if (type === 'crashed') for (const [id, of] of open) if (of === pid) open.delete(id)
        if (value?.begin) open.set(value.begin, pid)
        if (value?.end) open.delete(value.end)
        if (value?.exits) world.at(world.nowMs + 200, () => world.alive(pid) || world.restart(pid))
        return value?.bug ?? own?.(event)
      }
      world.check('invariants', (trace) =>
        trace.pipe(mergeMap((event) => [onEvent(event as Seen) ?? []].flat())),
      )
      if (plan.healedMs === undefined) return
      world.at(plan.untilMs, () =>
        world.eventually('all work ends', SETTLE_MS, () => open.size === 0),
      )
    },
  }
}

function run(main: Setup['main'], local: Local, commands: Observable<PlanCommand>) {
  const outputs = new Subject<Output>()
  const output = (value: Output) => outputs.next(value)
  let count = 0
  const begin = (what: string) => {
    const id = `${local.pid}.${local.restarts}.${count++}`
    output({ begin: id, what })
    return () => output({ end: id })
  }
  const track: Tools['track'] = async (what, work) => {
    const end = begin(what)
    try {
      await work()
    } catch (error) {
      if (!('code' in Object(error))) output({ bug: `${what}: ${String(error)}` })
    }
    end()
  }
  const start = async () => {
    const app = await main({ local, output, track, begin })
    process.once('SIGTERM', async () => {
      await track('close', () => app.close())
      output({ exits: true })
      process.exit()
    })
    commands.subscribe(({ name, args }) => {
      if (name === 'deploy') process.kill(process.pid, 'SIGTERM')
      else void track(name, () => app.commands[name]!(args as number))
    })
  }
  // An error in it is an unhandled rejection.
  queueMicrotask(() => void start())
  return outputs
}

export function expectEqual(what: string, found: unknown, expected: unknown): void {
  if (found !== expected) throw new Error(`${what} is ${String(found)}, not ${String(expected)}`)
}

/** `rx-cluster demo`: processes broadcast over TCP, and their parent counts what each received. */
import { type BroadcastResult, DemoRun, type RestartResult, victimOf } from './run.ts'
import { EXIT, EXIT_HELP } from '../exit-codes.ts'
import { formatInteger, integerParser } from '../numbers.ts'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { KEY_VARIABLES } from '../../node/key-variables.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { Command, Option } from 'commander'
import { join } from 'node:path'
import { localConfig } from './local-config.ts'
import { paint } from '../colors.ts'
import { type ProgressView, progressView } from './progress.ts'
import { tmpdir } from 'node:os'

/**
 * Maximum number of runs. The demo restarts if another process takes a port before a node binds it.
 */
const ATTEMPTS_MAX = 5

const PEERS_MAX = 200
const MESSAGES_MAX = 10_000_000

const HELP = `
Each process runs one node, and each node broadcasts numbered messages to all the others. The parent
process counts what the inboxes emit, so the lost and duplicated counts do not rely on the nodes'
own counters. The rate excludes the first quarter of the messages, which serves as a warm-up.

Then one process is killed (SIGKILL) during the broadcasts, and restarted. No messages are lost
between the other nodes. The last messages sent to the killed process may become dead letters with
the outcome "unknown".

Examples:
  rx-cluster demo
  rx-cluster demo --dashboard
  rx-cluster demo --peers 10 --messages 1000 --json

With --json, progress goes to stderr and stdout is one JSON object with the fields
  peers, sent, delivered, dead, lost, duplicated, seconds, perSecond
  restart: pid, downMs, delivered, lost, duplicated,
           toKilled: sent, delivered, unknown, notDelivered
${EXIT_HELP}`

interface DemoOptions {
  readonly peers: number
  readonly messages: number
  readonly kill: boolean
  readonly dashboard?: boolean
  readonly json?: boolean
}

type DemoResult = BroadcastResult & { readonly restart?: RestartResult }

/** Creates the command `demo`. */
export function demoCommand(): Command {
  return new Command('demo')
    .description('start a local cluster, then kill and restart one node')
    .option('--peers <count>', 'number of processes', integerParser(2, PEERS_MAX), 5)
    .option('--messages <count>', 'broadcasts per process', integerParser(1, MESSAGES_MAX), 20_000)
    .option('--no-kill', 'do not kill a process')
    .option('--json', 'print the result as one JSON object')
    .addOption(
      new Option('--dashboard', 'run until ^C, and show the cluster in a browser').conflicts([
        'json',
        'messages',
      ]),
    )
    .addHelpText('after', HELP)
    .action(demo)
}

async function demo(options: DemoOptions): Promise<void> {
  const { peers, messages, json = false } = options
  // Ignore keys in the environment, which belong to another cluster.
  for (const name of KEY_VARIABLES) delete process.env[name]
  if (options.dashboard === true) {
    return (await import('./dashboard-demo.ts')).dashboardDemo(peers, options.kill)
  }
  const out = json ? process.stderr : process.stdout
  const print = (...lines: readonly string[]): void => {
    for (const line of lines) out.write(`${line}\n`)
  }
  print(
    `${peers} processes, each running one node, connect over TCP.`,
    `Each broadcasts ${formatInteger(messages)} messages to all others.`,
    '',
  )
  const result = await runOnFreePorts(options, out, print)
  if (json) console.log(JSON.stringify(result))
  if (!isFlawless(result) || (result.restart !== undefined && !isFlawless(result.restart))) {
    process.exitCode = EXIT.failed
  }
}

async function runOnFreePorts(
  options: DemoOptions,
  out: NodeJS.WriteStream,
  print: (...lines: readonly string[]) => void,
): Promise<DemoResult> {
  for (let attempt = 1; ; attempt++) {
    const directory = await mkdtemp(join(tmpdir(), 'rx-cluster-demo-'))
    try {
      const config = join(directory, 'config.json')
      await writeFile(config, JSON.stringify(await localConfig(options.peers), null, 2))
      return await runOnce(config, options, out, print)
    } catch (error) {
      const isAddressInUse = error instanceof ClusterError && error.code === 'ADDRESS_IN_USE'
      if (!isAddressInUse || attempt === ATTEMPTS_MAX) throw error
      print('a port was taken by another process: restarting on different ports')
    } finally {
      await rm(directory, { recursive: true, force: true })
    }
  }
}

async function runOnce(
  config: string,
  { peers, messages, kill }: DemoOptions,
  out: NodeJS.WriteStream,
  print: (...lines: readonly string[]) => void,
): Promise<DemoResult> {
  let view: ProgressView | undefined
  const run = new DemoRun(config, peers, (line) => view?.log(line))
  /** Runs one phase of the demo, and shows its progress. */
  const shown = async <T>(part: () => Promise<T>): Promise<T> => {
    view = progressView(out, () => run.rows())
    try {
      return await part()
    } finally {
      view.end()
    }
  }
  const onSignal = (signal: NodeJS.Signals): void => {
    void run.kill().then(() => process.exit(signal === 'SIGINT' ? 130 : 143))
  }
  process.once('SIGINT', onSignal)
  process.once('SIGTERM', onSignal)
  try {
    const result = await shown(async () => {
      await run.connect()
      return run.broadcast(messages)
    })
    print('', ...broadcastLines(result, out))
    if (!kill || !isFlawless(result)) return result
    const pid = victimOf(peers)
    print('', `The nodes keep sending while node ${pid} is killed (SIGKILL).`, '')
    const restart = await shown(() => run.restartOne(messages))
    print('', ...restartLines(restart, out))
    return { ...result, restart }
  } finally {
    await run.kill()
    process.off('SIGINT', onSignal)
    process.off('SIGTERM', onSignal)
  }
}

function isFlawless(result: { lost: number; duplicated: number; dead?: number }): boolean {
  return result.lost === 0 && result.duplicated === 0 && (result.dead ?? 0) === 0
}

// Keep these lines within 60 columns, for narrow terminals.

function broadcastLines(result: BroadcastResult, out: NodeJS.WriteStream): readonly string[] {
  const { sent, delivered, dead, lost, duplicated, perSecond } = result
  const [all, arrived] = [sent, delivered].map(formatInteger)
  return [
    isFlawless(result)
      ? paint('success', `All ${all} messages arrived, each exactly once.`, out)
      : paint('problem', `${arrived} of ${all} messages arrived.`, out),
    ...(isFlawless(result)
      ? []
      : [`lost: ${lost}, duplicated: ${duplicated}, dead letters: ${dead}`]),
    `${formatInteger(perSecond)} messages per second, after a warm-up.`,
  ]
}

function restartLines(result: RestartResult, out: NodeJS.WriteStream): readonly string[] {
  const { pid, downMs, delivered, lost, duplicated, toKilled } = result
  const [between, to, of] = [delivered, toKilled.delivered, toKilled.sent].map(formatInteger)
  return [
    `Node ${pid} was back after ${(downMs / 1000).toFixed(1)} s.`,
    isFlawless(result)
      ? paint(
          'success',
          `All ${between} messages between the other nodes arrived exactly once.`,
          out,
        )
      : paint(
          'problem',
          `Messages between the other nodes: ${lost} lost, ${duplicated} duplicated.`,
          out,
        ),
    `Of ${of} messages to node ${pid}, ${to} arrived.`,
    ...(toKilled.unknown === 0
      ? []
      : [
          `Dead letters with the outcome "unknown": ${toKilled.unknown}.`,
          'The node may have received them before it died.',
        ]),
    ...(toKilled.notDelivered === 0
      ? []
      : [`Dead letters with the outcome "not-delivered": ${toKilled.notDelivered}.`]),
  ]
}

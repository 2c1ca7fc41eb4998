/** `rx-cluster up`: runs one node, for a user at a terminal or for a program on a pipe. */
import { COLORED, JSON_LINES, type LineFormat, type ParsedLine } from './up/line-format.ts'
import { type MetricsAddress, parseMetricsAddress, serveMetrics } from './up/metrics-server.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { Command } from 'commander'
import { CommandError } from './errors.ts'
import { writeOutput } from './write-files.ts'
import { EXIT, EXIT_HELP } from './exit-codes.ts'
import type { NodeEvent } from '../common/model/node-event.ts'
import { PID_MAX } from '../common/model/pid.ts'
import { constants } from 'node:buffer'
import { access } from 'node:fs/promises'
import { createNode } from '../node/create-node.ts'
import { internalsOf } from '../node/node-internals.ts'
import { type NodeServices, servicesOf } from '../common/ports/node-services.ts'
import { dirname } from 'node:path'
import { mkdirCommand } from '../common/runtime/shell-words.ts'
import {
  type DiscoveryOptions,
  DISCOVERY_HELP,
  addDiscoveryOptions,
  followSources,
  admitHolders,
  checkSecrets,
  isFoundBySeeds,
  nodeOf,
} from './up/discovery.ts'
import { once } from 'node:events'
import { firstValueFrom, type Subscription } from 'rxjs'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatInteger, integerParser } from './numbers.ts'
import { renderRecording } from '../node/recording/recording-text.ts'
import { serveDashboard } from '../dashboard/serve-dashboard.ts'
import { readLines } from '../raft/backup/read-lines.ts'

/** Reading pauses while this many envelopes are queued for one peer. */
const QUEUED_MAX = 1_000
const BACKED_UP_POLL_MS = 5
const RECORDED_EVENTS = 10_000

const HELP = `
Examples:
  rx-cluster up cluster.json 1
  echo '{"pid":2,"msg":{"term":1}}' | rx-cluster up cluster.json 1 --json
  rx-cluster up cluster.json 1 --record node-1.jsonl; rx-cluster show node-1.jsonl

Without --json, each line is sent to all peers. A line such as "@2 hello" goes only to node 2.

With --json, each line is one object:
  in   {"pid":2,"msg":…}, optionally with msgId, re, ttlMs and headers; pid -1 means all peers
       {"pid":2,"re":7,"error":{"code":"…","message":"…"}} sends an error reply
  out  {"type":"ready"|"envelope"|"link"|"dead-letter"|"error"|…}
Values that JSON cannot represent are written as {"$bigint":"…"}, {"$bytes":"<base64>"},
{"$date":"<ISO>"}, {"$undefined":true} and {"$number":"NaN"}.
${DISCOVERY_HELP}

At the end of the input, or on ^C or SIGTERM, the node delivers its queued messages and then closes.
It prints what it is waiting for, and a further ^C exits immediately. With --stay, the node keeps
running after the input ends. Use --stay with systemd, nohup, or a container without a terminal.

At the end of the input, the exit code is 1 if any line was refused or became a dead letter. After a
signal, it is 1 only if queued messages could not be delivered. If the output is closed, the
node drains and exits with 1.
${EXIT_HELP}`

interface UpOptions extends DiscoveryOptions {
  readonly json?: boolean
  readonly insecure?: boolean
  readonly record?: string
  readonly dashboard?: boolean
  readonly dashboardPayloads?: boolean
  readonly stay?: boolean
  readonly metrics?: MetricsAddress
}

/** Creates the command `up`. */
export function upCommand(): Command {
  const command = new Command('up')
    .description('run one node, sending lines from stdin and printing what arrives')
    .argument('[config]', 'path to the JSON config file')
    .argument('[pid]', 'pid of this node in the config', integerParser(0, PID_MAX))
    .option('--json', 'read and print one JSON object per line')
    .option('--stay', 'keep running after the input ends, until ^C or SIGTERM')
    .option('--key <file>', 'secret key file of the node (default: $RX_CLUSTER_KEY_FILE)')
    .option('--secret <file>', 'cluster secret file (default: $RX_CLUSTER_SECRET_FILE)')
    .option(
      '--metrics <host:port>',
      'serve /metrics, /livez and /readyz over HTTP',
      parseMetricsAddress,
    )
    .option('--dashboard', 'let "rx-cluster dashboard" watch this node')
    .option(
      '--dashboard-payloads',
      'like --dashboard, but also expose message contents and a recording of recent events',
    )
    .option('--insecure', 'allow connections to and from other machines without keys')
    .option(
      '--record <file>',
      `write the last ${formatInteger(RECORDED_EVENTS)} events to a file on exit`,
    )
    .addHelpText('after', HELP)
    .action(up)
  return addDiscoveryOptions(command)
}

async function up(
  path: string | undefined,
  pidArgument: number | undefined,
  options: UpOptions,
): Promise<void> {
  const { json, insecure, record, stay = false, key, secret, dashboardPayloads: payloads } = options
  const { config, pid } = nodeOf(path, pidArgument, options)
  checkSecrets(options)
  if (record !== undefined) await requireDirectory(dirname(record))
  const node = await createNode(config, pid, {
    ...(insecure === undefined ? {} : { insecure }),
    ...(isFoundBySeeds(options) ? { admit: admitHolders } : {}),
    secretKeyFile: key,
    clusterSecretFile: secret,
    ...(record === undefined && payloads !== true ? {} : { recordEvents: RECORDED_EVENTS }),
  })
  // No need to unsubscribe: this completes when the node closes.
  if (options.dashboard ?? payloads) serveDashboard(node, { payloads }).subscribe()
  // Start the server next, so that only the node has to be closed if its port is taken.
  const server = options.metrics && (await serveMetrics(node, options.metrics))
  const format = json === true ? JSON_LINES : COLORED
  const deadLetters = printEvents(node, format)
  let following: Subscription | undefined
  try {
    following = followSources(node, path, options)
  } catch (error) {
    // Close both, or they would keep the process alive.
    server?.close()
    await node.close()
    throw error
  }
  console.log(format.ready(pid, await firstValueFrom(node.bound()), stay))
  if (server !== undefined) console.log(format.metrics(server.url))
  const { isSignalled, refused } = await sendLines(node, format, stay)
  following?.unsubscribe()
  printWaiting(node, format)
  const deadBefore = deadLetters.count
  await node.close()
  server?.close()
  const recording = node.recording()
  if (record !== undefined && recording !== undefined) {
    await writeOutput(record, renderRecording(recording))
  }
  // After a signal, count only losses during shutdown: a stopped service has not failed because of
  // an old loss.
  const lost = isSignalled ? deadLetters.count - deadBefore : deadLetters.count + refused
  if (lost > 0) process.exitCode = EXIT.failed
}

/** Checks the directory up front, because a recording that cannot be written at exit is lost. */
async function requireDirectory(directory: string): Promise<void> {
  await access(directory).catch(({ code, message }: NodeJS.ErrnoException) => {
    if (code !== 'ENOENT') throw new CommandError(`cannot record: ${message}`)
    const advice = `create it first (${mkdirCommand(directory)})`
    throw new CommandError(`cannot record: there is no directory ${directory}; ${advice}`)
  })
}

/** Prints envelopes, dead letters and events. @returns a live count of the dead letters */
function printEvents(node: ClusterNode, format: LineFormat): { readonly count: number } {
  const deadLetters = { count: 0 }
  node.inbox.subscribe((envelope) => console.log(format.envelope(envelope)))
  node.deadLetters.subscribe((deadLetter) => {
    deadLetters.count++
    console.log(format.dead(deadLetter))
  })
  const print = (event: NodeEvent): void => {
    const line = format.event(event)
    if (line !== undefined) console.log(line)
  }
  // Print the link states that changed before this subscription, since their events are not
  // replayed.
  for (const [pid, { state, reason }] of node.links.value)
    if (state !== 'connecting') print({ type: 'link', pid, state, reason })
  node.events.subscribe(print)
  internalsOf(node).peers.isDiscoveryPrinted = true
  return deadLetters
}

/** Prints what `close` waits for, because it may take `closeTimeoutMs`. */
function printWaiting(node: ClusterNode, format: LineFormat): void {
  const waiting = [...node.stats().peers].flatMap(([pid, { inFlight }]) =>
    inFlight > 0 && node.links.value.has(pid) ? [{ pid, envelopes: inFlight }] : [],
  )
  if (waiting.length > 0) console.log(format.closing(waiting))
}

/**
 * Sends stdin's lines until a signal arrives, stdout closes, or (without `stay`) the input ends.
 */
async function sendLines(
  node: ClusterNode,
  format: LineFormat,
  stay: boolean,
): Promise<{ readonly isSignalled: boolean; readonly refused: number }> {
  const stopRequest = new AbortController()
  const stop = (): void => {
    stopRequest.abort()
    process.stdin.destroy()
  }
  process.stdout.once('error', () => {
    process.exitCode = EXIT.failed
    console.error('the output was closed, so the node closes')
    stop()
  })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      // Exit immediately on a signal during shutdown, without waiting for the queues to drain.
      if (stopRequest.signal.aborted) process.exit(signal === 'SIGINT' ? 130 : 143)
      stop()
    })
  }
  const { limits } = servicesOf(node) as NodeServices
  const lineBytesMax = Math.min(format.lineBytesMax(limits), constants.MAX_STRING_LENGTH)
  let refused = 0
  try {
    for await (const { number, text, problem } of readLines(process.stdin, lineBytesMax)) {
      const parsed: ParsedLine =
        text === undefined ? { type: 'invalid', problem } : format.parse(text)
      if (parsed.type === 'envelope') node.outbox.next(parsed.envelope)
      else if (parsed.type === 'invalid') {
        refused++
        console.log(format.invalid(parsed.problem, number))
      }
      // Apply backpressure, because a file can be read faster than a peer accepts its lines.
      while (!stopRequest.signal.aborted && isBackedUp(node)) await sleep(BACKED_UP_POLL_MS)
    }
  } catch (error) {
    // A signal destroys stdin, which ends the loop with an error.
    if (!stopRequest.signal.aborted) {
      refused++
      console.log(format.invalid(`cannot read the input: ${(error as Error).message}`))
    }
  }
  if (stay && !stopRequest.signal.aborted) await once(stopRequest.signal, 'abort')
  if (stopRequest.signal.aborted) return { isSignalled: true, refused }
  // Mark the node as stopping, so that the next signal exits immediately.
  stopRequest.abort()
  const reason = format.inputEnded()
  if (reason !== undefined) console.log(reason)
  return { isSignalled: false, refused }
}

function isBackedUp(node: ClusterNode): boolean {
  for (const [pid, { queued }] of node.stats().peers) {
    if (queued >= QUEUED_MAX && !node.peers.value.get(pid)?.occasional) return true
  }
  return false
}

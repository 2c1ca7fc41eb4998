/** The call in the box of a picture: what a program writes, not what a marble test writes. */
import type { MarbleCall, MarbleTest } from '../../../src/testing/marbles/marble-test.ts'

/** Options of marble tests that are no options of the operator. */
const TEST_OPTIONS = new Set(['work', 'fails', 'failed', 'throws', 'times', 'random', 'peers'])
const CLUSTER_OPTIONS = new Set(['show', 'tick', 'seed', 'protocol'])
/** What the nodes of a cluster run, by the name of its protocol in `commands/protocols.ts`. */
const PROTOCOL_CALLS: Readonly<Record<string, string>> = {
  election: 'each runs elect(node) of examples/leader-election/elect.ts',
  requests: 'each runs request(node, { pid: 2, msg }) and reply(envelope, msg)',
  notes: 'writes each command to a file of local.disk, and syncs it',
  suspicion: 'each runs heartbeat(100, project) and detectFailures({ threshold: 3 })',
}
/** The schemas of the command `decodeMessage`. */
const SCHEMAS: Readonly<Record<string, string>> = {
  vote: 'Vote',
  text: 't.string',
  throwing: 'Broken',
}

type Write = (call: MarbleCall, test: MarbleTest) => string

/** The commands whose call has other arguments than their marble tests show. */
const WRITERS: Readonly<Record<string, Write>> = {
  boundedMergeMap({ args, options }, test) {
    const [bufSize, overflow] = args
    const shown = pairs({ bufSize, ...members(options), ...overflowOf(overflow) })
    return `boundedMergeMap(work, ${objectText([...shown, ...sinksOf(test, 'dropped')])})`
  },
  cluster: clusterText,
  withSelf: () => 'withSelf(node)',
  decodeMessage: ({ args }, test) =>
    `decodeMessage(${SCHEMAS[args[0] ?? ''] ?? args[0]}${secondOf(sinksOf(test, 'rejected'))})`,
  dns: ({ options }) =>
    `dns('orders', ${objectText(["srv: '_cluster._tcp'", ...pairs(members(options))])})`,
  groupByPeer: () => 'groupByPeer(peers)',
  handle: (call, test) =>
    `handle(node, Length, ${workOr('({ msg }) => msg.length', call)}` +
    `${secondOf(sinksOf(test, 'rejected'))})`,
  heartbeat: ({ args, options }, { given }) => {
    const project = 'throws' in options ? 'project' : '(index) => index'
    const ends = given.lanes.some(({ name }) => name === 'until') ? '.pipe(takeUntil(until))' : ''
    return `heartbeat(${args.join(', ')}, ${project})${ends}`
  },
  majority: ({ options }) => `majority(peers${secondOf(pairs(members(options)))})`,
  quorum({ args, options }, { given }) {
    const pids = options['peers']?.split(',').join(', ')
    const isDrawn = given.lanes.some(({ name }) => name === 'peers')
    const peers = pids === undefined ? (isDrawn ? ['peers'] : []) : [`peers: [${pids}]`]
    return `quorum(${args.join(', ')}${secondOf([...peers, ...pairs(members(options))])})`
  },
  replyWith: (call, test) =>
    `replyWith(node, ${workOr('({ msg }) => msg', call)}${secondOf(sinksOf(test, 'failed'))})`,
  request({ args, options }) {
    const { retry, baseMs, ...others } = members(options)
    const retries = pairs({ count: retry, ...(baseMs === undefined ? {} : { baseMs }) })
    const shown = { ...others, ...(retry === undefined ? {} : { retry: objectText(retries) }) }
    return `request(node, ${args.join(', ')}${secondOf(pairs(shown))})`
  },
  retryBackoff({ options }) {
    const { random } = options
    const shown = {
      ...members(options),
      ...(random === undefined ? {} : { random: `() => ${random}` }),
    }
    return `retryBackoff(${objectText(pairs(shown))})`
  },
  sendTo: () => 'sendTo(outbox)',
  union: () => 'union(one, two)',
}

/** Returns the text of the box. */
export function callTextOf(test: MarbleTest): string {
  const write = WRITERS[test.call.name] ?? plainText
  return write(test.call, test)
}

/** `name(argument, { option: value })`. */
function plainText({ name, args, options }: MarbleCall): string {
  const settings = Object.entries(members(options)).map(([key, value]) => `${key}: ${literal(value)}`)
  return `${name}(${[...args.map(literal), objectText(settings)].filter(Boolean).join(', ')})`
}

/** Returns what a reader must know besides the call: how `work` behaves, and who the peers are. */
export function remarksOf({ call, given }: MarbleTest): readonly string[] {
  const { work, times, fails, peers } = call.options
  const results = ['emits nothing', 'emits one value', 'emits two values']
  const facts = [
    ...(work === undefined ? [] : [`takes ${work.replace('ms', ' ms')}`]),
    ...(times === undefined ? [] : [results[Number(times)] ?? `emits ${times} values`]),
    ...(fails === undefined ? [] : [`fails on ${fails}`]),
  ]
  const remarks = facts.length === 0 ? [] : [`Here work ${facts.join(' and ')}.`]
  if (call.name !== 'majority' || given.lanes.some(({ name }) => name === 'peers')) return remarks
  return [
    peers === undefined
      ? 'There are no peers.'
      : `The peers are ${peers.replace(/,(\d+)$/, ' and $1').replaceAll(',', ', ')}.`,
  ]
}

/** `3 nodes, each runs …`: no call, but what runs. */
function clusterText({ args, options }: MarbleCall): string {
  const shown = Object.entries(options).filter(([key]) => !CLUSTER_OPTIONS.has(key))
  const settings = shown.map(([key, value]) => `${key}: ${literal(value)}`)
  const { protocol } = options
  const runs = protocol === undefined ? [] : [PROTOCOL_CALLS[protocol] ?? protocol]
  const [nodes = ''] = args
  return [nodes === '1' ? '1 node' : `${nodes} nodes`, ...runs, ...settings].join(', ')
}

/** Returns `work` where a test says how long it takes or how it ends, and else what it does. */
function workOr(project: string, { options }: MarbleCall): string {
  return ['work', 'fails', 'times'].some((key) => key in options) ? 'work' : project
}

function overflowOf(overflow: string | undefined): Readonly<Record<string, string>> {
  if (overflow === undefined || overflow === 'error') return {}
  return { overflow: overflow === 'pause' ? '{ pause: node }' : `'${overflow}'` }
}

/** Returns the sink that a lane shows. */
function sinksOf({ expected }: MarbleTest, sink: string): readonly string[] {
  return expected.lanes.some(({ name }) => name === sink) ? [sink] : []
}

/** The options of the operator; a default of the marble test is left out. */
function members(options: MarbleCall['options']): Readonly<Record<string, string>> {
  const shown = Object.entries(options).filter(([key, value]) => {
    return !TEST_OPTIONS.has(key) && !(key === 'concurrency' && value === '1')
  })
  return Object.fromEntries(shown)
}

function pairs(values: Readonly<Record<string, string | undefined>>): readonly string[] {
  return Object.entries(values).map(([key, value]) => `${key}: ${value ?? ''}`)
}

function objectText(texts: readonly string[]): string {
  return texts.length === 0 ? '' : `{ ${texts.join(', ')} }`
}

function secondOf(texts: readonly string[]): string {
  return texts.length === 0 ? '' : `, ${objectText(texts)}`
}

function literal(value: string): string {
  return /^(-?[\d.]+|true|false)$/.test(value) ? value : `'${value}'`
}

// @ts-check
/** The names that a ` ```ts usage ` of the manual may use without declaring or importing them. */
import { readFileSync } from 'node:fs'

const IMPORTS = {
  'node:events': 'once',
  rxjs: `EMPTY bufferCount catchError concatMap defer filter firstValueFrom from lastValueFrom map merge
    mergeMap of repeat retry takeUntil tap throwError timer`,
  zod: 'z',
}

/** The snapshot of the exports, which has a part for each entry point. */
const API = readFileSync(new URL('../../test/api/api.txt', import.meta.url), 'utf8')
/** Each exported value with its entry point. The main one is last, so it replaces any other. */
const EXPORTS = API.split(/^\/\/ dist\//m)
  .slice(1)
  .flatMap((part) => {
    const entry = `rx-cluster/${part.slice(0, part.indexOf('.d.ts'))}`.replace('/index', '')
    return [...part.matchAll(/^\/\/ value (\w+)/gm)].map(([, name = '']) => ({ name, entry }))
  })
  .toSorted((a, b) => b.entry.length - a.entry.length)

const RX = "import('rx-cluster')"
const NODE = `${RX}.ClusterNode`
const TEXT = "import('zod').ZodString"
const NUMBER = "import('zod').ZodNumber"
const DEVICE = '{ name: string }'
/** @param {string} type */
const observableOf = (type) => `import('rxjs').Observable<${type}>`
/** @param {string} type */
const schemaOf = (type) => `import('zod').ZodType<${type}, ${type}>`
const STREAM = `${RX}.StreamDefinition<${TEXT}, ${TEXT}>`

/** The types of the values that the samples take from the text around them. */
const VALUES = {
  node: NODE,
  gateway: NODE,
  other: NODE,
  shop: NODE,
  web: NODE,
  worker: NODE,
  config: `${RX}.ConfigInput`,
  store: "import('rx-cluster/raft').Store",
  replica: "import('rx-cluster/raft').Replica<unknown, unknown, unknown>",
  Price: `${RX}.RequestDefinition<${TEXT}, ${NUMBER}>`,
  Vote: `import('zod').ZodObject<{ type: import('zod').ZodLiteral<'vote'>; term: ${NUMBER} }>`,
  Export: STREAM,
  Feed: STREAM,
  Rows: STREAM,
  Ticks: STREAM,
  Devices: `${RX}.TopicDefinition<${schemaOf(DEVICE)}>`,
  Orders: `${RX}.TopicDefinition<${schemaOf('{ id: number; state: string }')}>`,
  Prices: `${RX}.TopicDefinition<${NUMBER}>`,
  devices: `${RX}.RetainedMap<${DEVICE}>`,
  prices: `${RX}.RetainedMap<number>`,
  orders: observableOf('{ id: number; state: string }'),
  status: observableOf('string'),
  disconnected: observableOf('void'),
  messages: 'string[]',
  user: 'string',
  counter: "import('rx-cluster/testing').Scenario",
  history: "import('rx-cluster/testing').Operation<{ type: 'read' }, number>[]",
  cleanUp: '(token: number, signal: AbortSignal) => Promise<void>',
  migrate: '(token: number, signal: AbortSignal) => Promise<void>',
  format: '(row: string) => string',
  lookUp: '(row: string) => Promise<string>',
  loadDevices: `() => Promise<${DEVICE}[]>`,
  startConsumer: '() => Promise<{ stop(): Promise<void> }>',
  save: '(message: unknown) => Promise<void>',
  work: '(message: unknown) => Promise<void>',
}

const STATEMENTS = new Map([
  ...EXPORTS.map(({ name, entry }) => /** @type {const} */ ([name, `import { ${name} } from '${entry}'`])),
  ...Object.entries(IMPORTS).flatMap(([module, names]) =>
    names.split(/\s+/).map((name) => /** @type {const} */ ([name, `import { ${name} } from '${module}'`])),
  ),
  ['sleep', "import { setTimeout as sleep } from 'node:timers/promises'"],
  ...Object.entries(VALUES).map(([name, type]) => /** @type {const} */ ([name, `declare const ${name}: ${type}`])),
])

/**
 * Returns one line that declares the names which a sample mentions, and does not declare itself.
 *
 * @param {string} code
 */
export function usageContextOf(code) {
  const mentioned = new Set(code.match(/\w+/g))
  const declarations = code.match(/(?<=\b(?:const|let|function) )\w+|(?<=^(?:import|const) \{)[^}]+/gm)
  const declared = new Set(declarations?.join(' ').match(/\w+/g))
  return [...STATEMENTS]
    .filter(([name]) => mentioned.has(name) && !declared.has(name))
    .map(([, statement]) => statement)
    .join(';')
}

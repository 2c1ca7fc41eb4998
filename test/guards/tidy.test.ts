/** Ambient time and other hazards in the source: each finding names what to write instead. */
import { describe, expect, it } from 'vitest'
import { type TextFile, filesBelow, withoutComments } from './sources.ts'

/** Ambient time and randomness, and what to use instead. */
const AMBIENT: Record<string, string> = {
  'Date.now': 'monotonicMs() of the environment',
  'Math.random': 'random() of the environment',
  'performance.now': 'monotonicMs() of the environment',
  'process.hrtime': 'monotonicMs() of the environment',
  setTimeout: 'timer(ms, scheduler)',
  setInterval: 'interval(ms, scheduler)',
  setImmediate: 'microtask() of the environment',
  queueMicrotask: 'microtask() of the environment',
  'new Promise': 'an Observable',
}

/** Files that may use them. */
const AMBIENT_ALLOWED = [
  'src/cli/',
  'src/common/runtime/blocked-time.ts',
  'src/dashboard/server/',
  'src/node/transports/nats/',
  'src/node/transports/net/',
  'src/node/transports/tls/',
  'src/node/transports/zmq/',
  'src/common/runtime/system.ts',
  'src/common/runtime/runtime.ts',
  'src/node/create-node.ts',
  'src/node/config/read-config.ts',
  'src/common/keys/trial-handshake.ts',
  // The promise of `close` is made here.
  'src/common/base/promise-of.ts',
  // `iterate` exists to return promises.
  'src/services/flow/streams/calling/stream-iterator.ts',
  // These replace ambient time by virtual time.
  'src/testing/simulation/time/in-virtual-time.ts',
  'src/testing/simulation/time/rx-time.ts',
  'src/testing/simulation/time/nondeterminism.ts',
  'src/testing/simulation/time/refused-calls.ts',
  'src/testing/simulation/async/',
  // Worker threads answer with promises, and progress is reported in real time.
  'src/testing/explore/search/load-scenario.ts',
  'src/testing/explore/search/worker-pool.ts',
  'src/testing/explore/explore.ts',
]

const BANNED: Record<string, string> = {
  '@ts-ignore': '@ts-expect-error with a reason, in a test',
  '\\bconsole\\.(log|error|warn)': 'an event of the node; only src/cli prints',
  '\\.add\\(\\s*[\\w.#]+\\.schedule\\(':
    'timer(ms, scheduler).subscribe(…): a Subscription keeps an action that has run',
  'instanceof (?:Error|Uint8Array|Date|Map|Set|Promise|URL)\\b':
    'a function of base/built-ins.ts, which also recognises values of another realm',
  '\\bextends Subscri(?:ption|ber)\\b': 'a field with one; `common/runtime/runtime.ts` says why',
}

/** Errors without a code never reach a caller of the library from these files. */
const PLAIN_ERRORS_ALLOWED = new Set([
  // The receiver rejects the envelope with the message.
  'src/common/codec/message-reader.ts',
  'src/common/codec/decoder.ts',
  'src/common/base/frozen-map.ts',
  // Bugs of the library itself.
  'src/common/codec/bytes/id-cache.ts',
  'src/testing/replay/replay-world.ts',
  'src/testing/explore/shrink/shrink.ts',
  'src/testing/explore/shared/runs.ts',
  'src/common/keys/key-text.ts',
  'src/node/transports/zmq/sockets.ts',
])

/** Returns every problem of one file of src. */
function problemsIn({ path, text }: TextFile): string[] {
  const code = withoutComments(text)
  const found: string[] = []
  const report = (problem: string): void => void found.push(`${path}: ${problem}`)
  if (!AMBIENT_ALLOWED.some((allowed) => path.startsWith(allowed))) {
    for (const [word, instead] of Object.entries(AMBIENT)) {
      if (new RegExp(`\\b${word.replace('.', '\\.')}\\b`).test(code))
        report(`${word}: use ${instead}`)
    }
  }
  for (const [pattern, instead] of Object.entries(BANNED)) {
    if (pattern.includes('console') && path.startsWith('src/cli/')) continue
    if (pattern.includes('instanceof') && path === 'src/common/base/built-ins.ts') continue
    // A simulation has no other actions; there it is the fourth class.
    if (pattern.includes('Subscri') && path.endsWith('/virtual-scheduler.ts')) continue
    const [word] = new RegExp(pattern).exec(code) ?? []
    if (word !== undefined) report(`${word}: use ${instead}`)
  }
  const [thrown] = /\bthrow new (?:Type|Range|Syntax)?Error\b/.exec(code) ?? []
  if (thrown !== undefined && !PLAIN_ERRORS_ALLOWED.has(path))
    report(`${thrown}: use a ClusterError with a code`)
  return found
}

const sources = filesBelow('src', '.ts')
const tests = ['test', 'tools', 'examples'].flatMap((folder) => filesBelow(folder, '.ts'))

describe('the sources', () => {
  it('have no problem', () => {
    expect(sources.length).toBeGreaterThan(80)
    expect(sources.flatMap(problemsIn)).toEqual([])
  })

  it('have no focused or skipped test', () => {
    expect(tests.length).toBeGreaterThan(40)
    const found = tests.filter(({ text }) => /\b(?:it|describe|test)\.(only|skip)\(/.test(text))
    expect(found.map(({ path }) => path)).toEqual([])
  })
})

describe('this guard', () => {
  const top = '/** A file. */\n'
  const wrong: [string, string, string][] = [
    ['src/base/a.ts', `${top}const now = Date.now()`, 'monotonicMs'],
    ['src/node/a.ts', `${top}setTimeout(() => 0, 5)`, 'timer(ms, scheduler)'],
    ['src/node/a.ts', `${top}throw new TypeError('no')`, 'with a code'],
    ['src/node/a.ts', `${top}console.log(1)`, 'only src/cli prints'],
  ]
  it.each(wrong)('reports %s %#', (path, text, part) => {
    expect(problemsIn({ path, text }).join('\n')).toContain(part)
  })

  it('ignores comments', () => {
    expect(problemsIn({ path: 'src/base/a.ts', text: `${top}// never Date.now() here` })).toEqual(
      [],
    )
  })
})

/** A faulty library for each check, to show that the check can fail. Each changes one process. */
import {
  NEVER,
  concatMap,
  defer,
  delay,
  filter,
  merge,
  of,
  skip,
  takeUntil,
  tap,
  throwError,
  timer,
} from 'rxjs'

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const failure = (code) => throwError(() => Object.assign(new Error(code), { code }))

/** Replaces a method by `change(original)`, bound to its object. */
function replace(object, name, change) {
  object[name] = change(object[name].bind(object))
}

/** Makes a call fail while its node closes. */
const failingAtClose = (part, name, code) => (self) =>
  replace(
    self[part],
    name,
    (call) =>
      (...args) =>
        self.node.isClosing ? failure(code) : call(...args),
  )

/** Passes the messages of one topic through `operatorOf(options)`. */
const listeningWith =
  (operatorOf, name = 'created') =>
  ({ rx }) =>
    replace(rx, 'listen', (listen) => (node, topic, pattern, options) => {
      const messages = listen(node, topic, pattern, options)
      return topic.name === name ? messages.pipe(operatorOf(options)) : messages
    })

export const PLANTED = {
  settles: ({ store }) => replace(store, 'delete', () => () => NEVER),
  drains: failingAtClose('store', 'get', 'CLOSED'),
  'job-writes': failingAtClose('store', 'put', 'CLOSED'),
  'job-sends': failingAtClose('node', 'deliver', 'NOT_DELIVERED'),
  'no-doubt': failingAtClose('store', 'put', 'PROPOSAL_UNKNOWN'),
  exclusive: ({ store, pid }) =>
    replace(store, 'singleton', (singleton) => (name, job) => singleton(`${name} ${pid}`, job)),
  'job-moves': ({ store }) =>
    replace(
      store,
      'singleton',
      (singleton) => (name, job) => singleton(name, (lock) => sleep(1_500).then(() => job(lock))),
    ),
  'all-ended': ({ store }) =>
    replace(
      store,
      'singleton',
      (singleton) => (name, job) => singleton(name, (lock) => defer(() => job(lock))),
    ),
  'quick-close': ({ node }) =>
    replace(node, 'close', (close) => () => close().then(() => sleep(4_500))),
  'no-failure': ({ store }) => replace(store, 'delete', () => () => failure('OVERLOADED')),
  'has-cause': ({ store }) => replace(store, 'delete', () => () => failure('CLOSED')),
  recovers: ({ rx }) => replace(rx, 'providers', () => () => of([1, 2])),
  'no-late-start': ({ rx }) =>
    replace(rx, 'request', (request) => (node, target, definition, { id }) => {
      const late = () => request(node, target, definition, { id }).subscribe({ error: () => {} })
      setTimeout(late, 6_000)
      return failure('REQUEST_TIMEOUT')
    }),
  'no-warning': ({ rx }) =>
    replace(rx, 'handle', (handle) => (node, definition, ...rest) => {
      // An offer on a channel warns, because `oneOf` ignores the channel.
      handle(node.channel('planted'), { ...definition, name: `planted ${definition.name}` }, () => NEVER, { offer: true }).subscribe()
      return handle(node, definition, ...rest)
    }),
  'same-value': ({ rx }) =>
    replace(
      rx,
      'request',
      (request) =>
        (...args) =>
          timer(1).pipe(concatMap(() => request(...args))),
    ),
  'runs-once': ({ rx }) =>
    replace(
      rx,
      'request',
      (request) =>
        (...args) =>
          merge(request(...args), request(...args)),
    ),
  'in-order': ({ rx }) =>
    replace(
      rx,
      'observe',
      (observe) =>
        (...args) =>
          observe(...args).pipe(skip(1)),
    ),
  'write-order': ({ store }) =>
    replace(
      store,
      'put',
      (put) =>
        (...args) =>
          timer(50).pipe(concatMap(() => put(...args))),
    ),
  'store-state': ({ store }) =>
    replace(
      store,
      'update',
      (update) => (key, change) => update(key, (count) => change(change(count))),
    ),
  watches: ({ store }) =>
    replace(
      store,
      'watch',
      (watch) =>
        (...args) =>
          watch(...args).pipe(filter(({ revision }) => revision % 5 > 0)),
    ),
  'maps-agree': (self) => {
    if (self.pid === 2)
      self.map = Object.assign(of(), { values: new Map(), whenComplete: () => of(1) })
  },
  stall: ({ rx }) =>
    replace(rx, 'listen', (listen) => (node, topic) => listen(node, topic).pipe(skip(1))),
  'all-arrive': listeningWith(() => skip(1)),
  'one-order': listeningWith(() => delay(1)),
  confirmed: ({ rx }) => replace(rx, 'whenPublished', () => () => of(true)),
  trusted: ({ rx }) => replace(rx, 'whenPublished', () => () => of(true)),
  'false-ends': ({ rx }) => replace(rx, 'whenPublished', () => () => of(false)),
  'fresh-caches': ({ rx }) =>
    replace(
      rx,
      'listen',
      (listen) => (node, topic, pattern, options) =>
        listen(node, topic, pattern, topic.name === 'changed' ? { missed() {} } : options),
    ),
  kept: listeningWith(() => filter((_, index) => index !== 10), 'changed'),
  explained: listeningWith(({ missed }) => tap(({ pid }) => missed({ pid, reason: 'lost' }))),
  durable: (self) => (self.state = { save: (id) => of(id) }),
  simulator: ({ store }) =>
    replace(
      store,
      'get',
      (get) => (key) => get(key).pipe(tap(() => Promise.reject(new Error('lost')))),
    ),
}

const call = (kind, more) => ({ kind, ...more })
const TO_ANY = { rank: 1, to: 'any' }

/** A short plan with every kind of call, in which a node closes during a handler and a job. */
export const EVERYTHING = {
  seed: 1,
  hasWatches: true,
  handlers: [{ rank: 1, hasUntil: true, body: [call('sleep', { ms: 100 }), call('get')] }],
  jobs: [
    {
      kind: 'singleton',
      name: 'job',
      body: [call('save')],
      cleanUp: [call('sleep', { ms: 100 }), call('put'), call('deliver', { offset: 1 })],
    },
  ],
  clients: [
    {
      pid: 1,
      restMs: 300,
      body: [call('put', { isUnawaited: true }), call('delete'), call('update'), call('publish')],
    },
    ...[2, 3].map((pid) => ({
      pid,
      restMs: 1,
      body: [call('request', TO_ANY), call('observe', TO_ANY)],
    })),
  ],
  events: [{ kind: 'rolling', afterMs: 2_000, ms: 100 }],
}

const planOf = (step, events = []) => ({
  seed: 1,
  handlers: [],
  jobs: [],
  clients: [{ pid: 1, restMs: 300, body: [step] }],
  events,
})
const lockingFor = (waitMs) => planOf(call('withLock', { name: 'lock', waitMs, body: [] }))
const failingLocks =
  (code) =>
  ({ store }) =>
    replace(store, 'withLock', () => () => failure(code))

const CALM = {
  seed: 1,
  network: 'mesh',
  kinds: ['created', 'deleted'],
  nodes: [
    { pid: 1, startMs: 1, isServer: true, steps: [] },
    { pid: 2, startMs: 500, isLeaving: true, steps: [{ kinds: ['created', 'deleted'], count: 2 }] },
  ],
  slowLinks: [],
}

const WAITS = {
  seed: 1,
  network: 'mesh',
  kinds: ['created'],
  nodes: [
    { pid: 1, startMs: 1, isServer: true, steps: [] },
    { pid: 2, startMs: 500, steps: [{ kind: 'created', count: 1, everyMs: 1_000 }] },
  ],
  faults: [{ kind: 'pause', pid: 1, atMs: 5_000, ms: 15_000 }],
}

const CACHES = {
  ...WAITS,
  hasCaches: true,
  nodes: [1, 2].map((pid) => ({ pid, startMs: 100 * pid, isServer: true, steps: [] })),
  faults: [{ kind: 'split', links: [[1, 2]], atMs: 5_000, ms: 15_000 }],
}

/** The plans for the checks that `EVERYTHING` is too short for. */
export const PLANS = {
  'all-arrive': CALM,
  'one-order': CALM,
  confirmed: { ...CALM, hasWaits: true },
  trusted: WAITS,
  'false-ends': WAITS,
  'fresh-caches': CACHES,
  kept: { ...CACHES, hasMaxStall: true },
  explained: CALM,
  stall: { ...planOf(call('get')), stalls: [{ pid: 2, afterMs: 500, ms: 15_000 }] },
}

/** Faults that need a plan of their own, each as `[symptom, plan, plant]`. */
export const LASTING = [
  [
    'recovers: OVERLOADED of put in last round',
    planOf(call('put'), [{ kind: 'pause', pid: 3, afterMs: 500, ms: 1_000 }]),
    ({ store, history }) =>
      replace(
        store,
        'put',
        (put) =>
          (...args) =>
            history.troubles.length > 0 ? failure('OVERLOADED') : put(...args),
      ),
  ],
  ['has-cause: CLOSED of withLock in client', lockingFor(), failingLocks('CLOSED')],
  ['has-cause: LOCK_BUSY of withLock in client', lockingFor(0), failingLocks('LOCK_BUSY')],
  [
    'recovers: a lock fails with LOCK_BUSY at rest',
    lockingFor(0),
    ({ store, node }) =>
      store.lock('lock', { ttlMs: 5_000 }).pipe(takeUntil(node.closing)).subscribe(),
  ],
  [
    'recovers: a map is incomplete at rest',
    planOf(call('publish')),
    (self) => (self.map = Object.create(self.map, { complete: { value: false } })),
  ],
]

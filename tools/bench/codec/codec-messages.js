/** The messages of the codec benchmark. All differ, so only their field names can be cached. */

/** @typedef {() => number} Random */

const STATUSES = ['open', 'paid', 'shipped', 'returned']
const LATIN = [...'abcdefghijklmnopqrstuvwxyz']
const CYRILLIC = [...'абвгдежзиклмнопрстуфхцчшыэюя']
const HAN = [...'日本語中文東京大阪注文商品配送住所名前価格数量確認完了']

class Order {
  /** @param {object} fields */
  constructor(fields) {
    Object.assign(this, fields)
  }

  isPaid() {
    return this.status === 'paid'
  }
}

/** Makes one message of each shape. @type {Record<string, (random: Random) => unknown>} */
export const SHAPES = {
  'vote, 7 fields': (random) => ({
    type: 'append',
    term: below(random, 100),
    leader: below(random, 5),
    sequence: below(random, 1e6),
    prevIndex: below(random, 1e6),
    commit: below(random, 1e6),
    ok: random() < 0.5,
  }),
  '1 row': rowOf,
  '10 log entries': (random) => ({
    type: 'append',
    term: 7,
    entries: times(10, () => ({
      term: 7,
      index: below(random, 1e6),
      command: { op: 'set', key: flat(`user:${below(random, 1e6)}`), value: word(random, LATIN) },
    })),
  }),
  '100 rows': (random) => times(100, () => rowOf(random)),
  '100 class instances': (random) =>
    times(100, () => new Order({ ...rowOf(random), createdAt: dateOf(random) })),
  '100 rows of 2 dates': (random) =>
    times(100, () => ({ id: below(random, 1e6), from: dateOf(random), to: dateOf(random) })),
  '1,000 UUIDs': (random) => times(1_000, () => uuid(random)),
  '20 UUIDs as keys': (random) => tableOf(random, 20),
  '1,000 UUIDs as keys': (random) => tableOf(random, 1_000),
  '100 non-Latin rows': (random) =>
    times(100, () => ({
      name: words(random, CYRILLIC, 2),
      city: word(random, HAN),
      note: words(random, random() < 0.5 ? CYRILLIC : HAN, 12),
    })),
  '100 numbers': (random) => times(100, (at) => (at % 2 === 0 ? below(random, 1e5) : random())),
  'text of 1 KiB': (random) => ({ text: flat(`${words(random, LATIN, 136)} ü`) }),
  'bytes, 64 KiB': (random) => ({ chunk: new Uint8Array(65_536).fill(below(random, 256)) }),
}

/** @type {(random: Random) => object} */
function rowOf(random) {
  return {
    id: uuid(random),
    customer: words(random, LATIN, 2),
    email: flat(`${word(random, LATIN)}@example.org`),
    city: word(random, LATIN),
    status: pick(random, STATUSES),
    total: below(random, 1e5) / 100,
    quantity: below(random, 20),
  }
}

/** @type {(random: Random, size: number) => object} */
function tableOf(random, size) {
  return Object.fromEntries(times(size, () => [uuid(random), below(random, 1e4)]))
}

/** @type {(random: Random) => Date} */
function dateOf(random) {
  return new Date(1.7e12 + below(random, 1e11))
}

/** @type {(random: Random) => string} */
function uuid(random) {
  const hex = Buffer.from(Uint32Array.from({ length: 4 }, () => below(random, 2 ** 32)).buffer).toString('hex')
  return flat(hex.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'))
}

/** @type {(random: Random, letters: string[], count: number) => string} */
function words(random, letters, count) {
  return times(count, () => word(random, letters)).join(' ')
}

/** @type {(random: Random, letters: string[]) => string} */
function word(random, letters) {
  return times(3 + below(random, 8), () => pick(random, letters)).join('')
}

/** Copies a concatenated string into one piece, as a driver returns it. @type {(text: string) => string} */
function flat(text) {
  return Buffer.from(text).toString()
}

/** @type {(random: Random, choices: string[]) => string} */
function pick(random, choices) {
  return choices[below(random, choices.length)]
}

/** @type {(random: Random, limit: number) => number} */
function below(random, limit) {
  return Math.floor(random() * limit)
}

/** @type {<T>(length: number, make: (at: number) => T) => T[]} */
function times(length, make) {
  return Array.from({ length }, (_, at) => make(at))
}

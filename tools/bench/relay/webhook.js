/** The message of the relay: 2 kB of JSON with about 50 values, like the webhook of a code host. */

const REPOSITORY = 'https://code.example/orchard/storefront'
/** So many webhooks differ in their texts, so that no cache of strings holds them all. */
const VARIANTS = 1_000

/** Returns a word that differs for each number. @type {(number: number) => string} */
function wordOf(number) {
  return (Math.imul(number + 1, 0x9e3779b1) >>> 0).toString(16).padStart(8, '0')
}

/** @type {(number: number) => object} */
function commitOf(number) {
  const word = wordOf(number)
  const id = word.repeat(5)
  return {
    id,
    message: `Round the total of a basket once, after all of its discounts (${word})`,
    timestamp: new Date(1.77e12 + number * 61_000).toISOString(),
    url: `${REPOSITORY}/commit/${id}`,
    distinct: true,
    author: { name: `Ann ${word}`, email: `${word}@orchard.example`, id: 48_213 + number },
    modified: [`src/basket/${word}/total.ts`, `test/basket/${word}/total.test.ts`],
  }
}

/** Returns the JSON text after the opening brace. @type {(variant: number) => string} */
function fieldsOf(variant) {
  return JSON.stringify({
    event: 'push',
    ref: `refs/heads/${wordOf(variant)}`,
    forced: false,
    repository: {
      id: 7_301_552,
      name: 'storefront',
      description: 'The shop of the orchard',
      url: REPOSITORY,
      private: true,
      stars: 112,
      license: null,
    },
    sender: { login: wordOf(variant).slice(3), id: 48_213 + variant, admin: false },
    commits: [0, 1, 2, 3].map((index) => commitOf(4 * variant + index)),
  }).slice(1)
}

const FIELDS = Array.from({ length: VARIANTS }, (_, variant) => fieldsOf(variant))

/** @type {(sequence: number) => string} */
export function webhookOf(sequence) {
  return `{"sequence":${sequence},${FIELDS[sequence % VARIANTS]}`
}

/** Reads the first field without parsing the others. @type {(event: string) => number} */
export function sequenceOf(event) {
  return Number(/"sequence":(\d+)/.exec(event)[1])
}

/** The message of the relay: 2 kB of JSON with about 50 values, like the webhook of a code host. */

const REPOSITORY = 'https://code.example/orchard/storefront'

/** @type {(index: number) => object} */
function commitOf(index) {
  const id = `${index}f3a9c07be`.repeat(4)
  return {
    id,
    message: `Round the total of a basket once, after all of its discounts (part ${index})`,
    timestamp: `2026-03-0${index}T09:41:27Z`,
    url: `${REPOSITORY}/commit/${id}`,
    distinct: true,
    author: { name: 'Ann Example', email: 'ann@orchard.example', id: 48_213 },
    modified: ['src/basket/discounts/total.ts', 'test/basket/discounts/total.test.ts'],
  }
}

const FIELDS = JSON.stringify({
  event: 'push',
  ref: 'refs/heads/main',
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
  sender: { login: 'ann', id: 48_213, admin: false },
  commits: [1, 2, 3, 4].map(commitOf),
}).slice(1)

/** @type {(sequence: number) => string} */
export function webhookOf(sequence) {
  return `{"sequence":${sequence},${FIELDS}`
}

/** Reads the first field without parsing the others. @type {(event: string) => number} */
export function sequenceOf(event) {
  return Number(/"sequence":(\d+)/.exec(event)[1])
}

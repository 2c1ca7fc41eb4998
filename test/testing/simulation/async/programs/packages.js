// The first import is the one line of set-up.
import { explore, simulateAsync } from 'rx-cluster/testing'
import { pbkdf2, randomBytes, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import lodash from 'lodash'
import { nanoid } from 'nanoid'
import pino from 'pino'
import { v4, v7 } from 'uuid'
import { TEXT_POOL, packaged } from './packaged.js'

const saved = { randomUUID, randomBytes: promisify(randomBytes), pbkdf2: promisify(pbkdf2) }
const GENERATORS = {
  'nanoid with a text pool': packaged('nanoid', TEXT_POOL),
  nanoid: () => nanoid(),
  v4: () => v4(),
  v7: () => v7(),
  'saved randomUUID': () => saved.randomUUID(),
  'saved randomBytes': async () => (await saved.randomBytes(8)).toString('hex'),
  lodash: () => `${lodash.shuffle(lodash.range(20))} ${lodash.random(1e9)}`,
}

async function idsOf(generate, seed = 1) {
  const ids = []
  const protocol = async () => {
    for (let count = 0; count < 200; count++) ids.push(await sleep(count % 2).then(generate))
  }
  await simulateAsync({ peers: 2, seed, protocol }, async (world) => {
    await world.sleep(1_000)
    world.crash(1)
    world.restart(1)
    await world.sleep(1_000)
  })
  return ids
}

const outputting = (generate) => ({
  async: true,
  peers: 1,
  untilMs: 100,
  protocol: (_node, { output }) => output(generate()),
})
const printError = (error) => console.log(error.message)

const PROGRAMS = {
  async ids() {
    for (const [name, generate] of Object.entries(GENERATORS)) {
      await generate()
      const first = await idsOf(generate)
      const afterFirst = await generate()
      const other = await idsOf(generate, 2)
      const second = await idsOf(generate)
      const isRepeatable = `${first}` === `${second}` && first[0] !== other[0]
      const isReal = afterFirst !== (await generate())
      console.log(
        `${name}: ${isRepeatable ? 'repeatable' : 'changing'}, ${new Set(first).size} of ` +
          `${first.length} distinct, ${isReal ? 'real' : 'seeded'} afterwards`,
      )
    }
    const ids = await idsOf(GENERATORS.v7)
    const firstMs = Number.parseInt(ids[0].replace('-', '').slice(0, 12), 16)
    if (firstMs === Date.UTC(2020, 0, 1) + 1 && `${ids}` === `${ids.toSorted()}`)
      console.log('v7 has the virtual time, in order')
  },
  async pino() {
    const log = pino()
    for (let run = 0; run < 3; run++) {
      const protocol = () => (log.info(`${run}a`), log.info(`${run}b`), process.exit())
      await simulateAsync({ peers: 1, protocol }, (world) => world.sleep(1))
    }
  },
  async state() {
    const pooled = packaged(
      'pooled-ids',
      `{ const pool = new Uint32Array(64); let at = 64
         ;() => { if (at === 64) { crypto.getRandomValues(pool); at = 0 } return pool[at++] } }`,
    )
    await idsOf(pooled).then(() => idsOf(pooled)).catch(printError)
    console.log('---')
    const counted = packaged('counted-ids', '{ let count = 0; () => count++ + Math.random() }')
    await explore({ scenario: outputting(counted) }).catch(printError)
  },
  early: () => explore({ scenario: outputting(() => lodash.random(1e9)), throwOnFailure: false }).catch(printError),
  async leftovers() {
    let [ticks, requests] = [0, 0]
    const server = createServer((_, response) => (requests++, response.end()))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const codeAfter = (wait) => {
      const protocol = async () => {
        await wait()
        setInterval(() => ticks++, 1)
        await fetch(`http://127.0.0.1:${server.address().port}`, { method: 'POST' })
      }
      return simulateAsync({ peers: 1, protocol }, (world) => world.sleep(9)).catch(({ code }) => code)
    }
    const ready = sleep(200)
    const codes = [await codeAfter(() => ready), await codeAfter(() => saved.pbkdf2('a', 'b', 1, 8, 'sha1'))]
    await ready
    await sleep(300)
    console.log(`${codes.join(' ')} ${ticks} ticks, ${requests} requests`)
    server.close()
  },
  async run() {
    await simulateAsync({ peers: 1, protocol: () => sleep(1) }, (world) => world.run(5))
    console.log('ran')
  },
}

await PROGRAMS[process.argv[2]]()

/**
 * `npm run check:wire`: nodes of this build beside nodes of another build, and beside a listener
 * that has no features, over TCP.
 */
import { StepFailure, runCheck } from './steps.js'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { join, resolve } from 'node:path'
import { readOptions } from '../harness/options.js'
import { startRawListener } from './raw-listener.js'
import { WireNode } from './wire-node.js'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const QUEUED = [1, 2, 3, 4, 5]
/** How long the shortest envelope may be queued. */
const TTL_MS = 200

const USAGE = `Usage: npm run -s check:wire -- --against <dir> [options]

Runs nodes of this build and of the build in <dir> over TCP on loopback. With one wire version, they
exchange everything that an envelope can carry, both ways. With two, both must report wrong-version,
keep what is queued, and deliver it once the other node runs the same version. Then a peer without
features: envelopes that need one are dead letters.

Exit code 1 when a step fails.`

const { values, refuse } = readOptions(USAGE, {
  against: { value: 'dir', about: 'a checkout with dist and node_modules; without it only the features are checked' },
})
const { against, json } = values
if (against !== undefined && !existsSync(join(against, 'dist', 'index.js'))) refuse(`no dist/index.js in ${against}`)

await runCheck('check:wire', { json }, async ({ step, start }) => {
  if (against !== undefined) {
    const other = resolve(against)
    const isOne = await step('which wire versions', () => haveOneVersion(start, other))
    if (isOne === true) await step('one version', () => checkExchange(start, other))
    if (isOne === false) {
      const builds = { 'this build': ROOT, [against]: other }
      for (const [name, directory] of Object.entries(builds)) {
        const replacing = directory === ROOT ? other : ROOT
        await step(`two versions, until both nodes run ${name}`, () =>
          checkVersions(start, directory, replacing),
        )
      }
    }
  }
  await step('a peer without features', () => checkFeatures(start))
})

/** Starts node 1 of this build and node 2 of the other one, which are peers. */
async function startPair(start, other) {
  const nodes = [new WireNode(start, ROOT, 1), new WireNode(start, other, 2)]
  const [first, second] = [await nodes[0].endpoint(), await nodes[1].endpoint()]
  nodes[0].call({ addPeer: { pid: 2, endpoint: second } })
  nodes[1].call({ addPeer: { pid: 1, endpoint: first } })
  return nodes
}

async function haveOneVersion(start, other) {
  const nodes = await startPair(start, other)
  const answer = await nodes[0].line(
    ({ type, reason }) => type === 'accepted-by-peer' || isWrongVersion({ type, reason }),
  )
  await Promise.all(nodes.map((node) => node.close()))
  return !isWrongVersion(answer)
}

function isWrongVersion({ type, reason }) {
  return type === 'refused-by-peer' && reason === 'wrong-version'
}

async function checkExchange(start, other) {
  const [one, two] = await startPair(start, other)
  await exchange(one, two, { from: 1, to: 2 })
  await exchange(two, one, { from: 2, to: 1 })
  await Promise.all([one.close(), two.close()])
}

/** Sends what an envelope can carry from one node to the other, which replies to two requests. */
async function exchange(sender, receiver, { from, to }) {
  const headers = { topic: 'news' }
  const large = { bytes: 100_000, last: 7 }
  sender.call({ send: { pid: to, msg: 'plain' } })
  sender.call({ send: { pid: to, msg: 'headers', headers } })
  sender.call({ transfer: { pid: to, ...large } })
  sender.call({ request: { pid: to, msg: 'question' } })
  sender.call({ request: { pid: to, msg: 'mistake' } })
  const received = (text) => receiver.line(({ type, msg }) => type === 'received' && msg === text)
  const [question, mistake] = [await received('question'), await received('mistake')]
  receiver.call({ send: { pid: from, re: question.msgId, msg: 'answer' } })
  const error = { code: 'FULL', message: 'later' }
  receiver.call({ send: { pid: from, re: mistake.msgId, error } })
  expectEqual((await sender.line(({ type }) => type === 'reply')).msg, 'answer')
  const failure = await sender.line(({ type }) => type === 'request-failed')
  expectEqual([failure.code, failure.message.includes('FULL')], ['REMOTE_ERROR', true])
  const all = receiver.lines.filter(({ type, pid }) => type === 'received' && pid === from)
  expectEqual(
    all.slice(0, 5).map((line) => [line.msg, line.headers]),
    [['plain'], ['headers', headers], [large], ['question'], ['mistake']].map(
      ([msg, its = undefined]) => [msg, its],
    ),
  )
}

/** Node 1 runs `build` all the time. Node 2 runs `former` first, and is then replaced. */
async function checkVersions(start, build, former) {
  const [one, replaced] = [new WireNode(start, build, 1), new WireNode(start, former, 2)]
  const [endpoint, listens] = [await one.endpoint(), await replaced.endpoint()]
  one.call({ addPeer: { pid: 2, endpoint: listens } })
  for (const msg of QUEUED) one.call({ send: { pid: 2, msg } })
  one.call({ send: { pid: 2, msg: 'expires', ttlMs: TTL_MS } })
  replaced.call({ addPeer: { pid: 1, endpoint } })
  replaced.call({ send: { pid: 1, msg: 'other' } })
  for (const node of [one, replaced]) {
    await node.line(isWrongVersion)
  }
  await one.line(({ type, reason, outcome, msg }) => {
    const expired = reason === 'expired' && outcome === 'not-delivered' && msg === 'expires'
    return type === 'dead' && expired
  })
  await replaced.close()
  const two = new WireNode(start, build, 2, listens)
  await two.endpoint()
  two.call({ addPeer: { pid: 1, endpoint } })
  await one.line(({ type, msg }) => type === 'delivered' && msg === QUEUED.at(-1))
  const received = two.lines.filter(({ type }) => type === 'received').map(({ msg }) => msg)
  expectEqual(received, QUEUED)
  const dead = one.lines.filter(({ type }) => type === 'dead').map(({ msg }) => msg)
  expectEqual(dead, ['expires'])
  await Promise.all([one.close(), two.close()])
}

/** A listener without features gets what needs none; the rest is dead at its sender. */
async function checkFeatures(start) {
  const one = new WireNode(start, ROOT, 1)
  await one.endpoint()
  const listener = await startRawListener({ pid: 2, features: 0 })
  try {
    one.call({ addPeer: { pid: 2, endpoint: listener.endpoint } })
    one.call({ send: { pid: 2, msg: 'headers', headers: { topic: 'news' } } })
    one.call({ send: { pid: 2, msg: 'plain' } })
    const { reason, outcome, msg } = await one.line(
      ({ type, reason: why }) => type === 'dead' && why === 'unsupported',
    )
    expectEqual([reason, outcome, msg], ['unsupported', 'not-delivered', 'headers'])
    expectEqual(await listener.entries(), 1)
  } finally {
    listener.close()
  }
  await one.close()
}

function expectEqual(found, expected) {
  const [got, wanted] = [found, expected].map((value) => JSON.stringify(value))
  if (got !== wanted) throw new StepFailure(`expected ${wanted}, got ${got}`)
}

// @ts-check
/** Three replicas in processes of their own: kills, snapshots, and the commands of the store. */
import { deepEqual, equal, match } from 'node:assert/strict'
import { appendFileSync, copyFileSync, existsSync, readFileSync, readdirSync, renameSync } from 'node:fs'
import { CLI, enter, outputOf, printing, startNode } from './programs.js'

/** @import { Program } from '../../harness/program.js' */

const PIDS = [1, 2, 3]
/** The keys of all confirmed writes, which outlast a scenario. */
const CONFIRMED = 'confirmed.txt'
const WRITES_PER_ROUND = 30

async function setUp(/** @type {string} */ folder) {
  enter(folder)
  copyFileSync(new URL('replica.js', import.meta.url), 'replica.mjs')
  if (!existsSync('cluster.json')) await outputOf(startNode(CLI, 'init'))
}

function start(/** @type {number} */ pid, /** @type {string[]} */ ...actions) {
  const replica = startNode('replica.mjs', `${pid}`)
  for (const action of actions) replica.child.stdin.write(`${action}\n`)
  return replica
}

const confirmedBy = (/** @type {Program} */ { lines }) => lines.flatMap((line) => /(?<=^confirmed ).*/.exec(line) ?? [])

/** Waits until each of these replicas has confirmed some more writes. */
function writing(/** @type {Program[]} */ replicas) {
  return Promise.all(
    replicas.map((replica) => {
      const wanted = confirmedBy(replica).length + WRITES_PER_ROUND
      return replica.until(() => confirmedBy(replica).length >= wanted || undefined)
    }),
  )
}

async function kill(/** @type {Program[]} */ replicas) {
  await Promise.all(replicas.map((replica) => replica.kill()))
  appendFileSync(CONFIRMED, replicas.flatMap(confirmedBy).map((key) => `${key}\n`).join(''))
}

/** Fails unless a text has the key of every confirmed write. */
function expectConfirmedIn(/** @type {string} */ text) {
  const keys = readFileSync(CONFIRMED, 'utf8').trim().split('\n')
  equal(keys.length >= WRITES_PER_ROUND, true, 'too few writes were confirmed')
  deepEqual(keys.filter((key) => !text.includes(key)), [], 'confirmed writes are lost')
}

export async function kills() {
  await setUp('replicas')
  const replicas = PIDS.map((pid) => start(pid, 'write'))
  await writing(replicas)

  await outputOf(startNode(CLI, 'init', 'second.json', '--port', '7501'))
  const second = startNode('replica.mjs', '1', 'second.json')
  await outputOf(second, 1)
  match(second.err, /STORAGE_LOCKED/)

  for (const pid of PIDS) {
    await kill(replicas.splice(0, 1))
    await writing(replicas)
    replicas.push(start(pid, 'write'))
    await writing(replicas)
  }
  await kill(replicas)
  deepEqual(PIDS.flatMap((pid) => readdirSync(`data/${pid}`).filter((name) => name.startsWith('.lock'))), [])
  await reopenHere()
}

export async function reopen() {
  await setUp('replicas')
  await reopenHere()
}

/** Starts all replicas from their folders, checks what they hold, writes more, and kills them. */
async function reopenHere() {
  const replicas = PIDS.map((pid) => start(pid, 'keys', 'write'))
  for (const replica of replicas) {
    expectConfirmedIn(await replica.line((line) => line.startsWith('keys ')))
    // The state and the log have each counted the former starts.
    match(await replica.line((line) => line.startsWith('starts ')), /^starts ([3-9]) \1$/)
  }
  await writing(replicas)
  await kill(replicas)
}

export async function catchUp() {
  await setUp('catch-up')
  const [one, two, three] = [start(1), start(2), start(3, 'keys')]
  await printing(three, 'keys ')
  await three.kill()
  one.child.stdin.write('fill\n')
  await printing(one, 'filled')
  for (const replica of [one, two]) replica.child.stdin.write('compact\n')
  await Promise.all([one, two].map((replica) => printing(replica, /(compacted[^]*){2}/)))
  await Promise.race([
    printing(start(3, 'behind'), 'caught up'),
    ...[one, two].map((replica) => replica.ended.then((ending) => Promise.reject(new Error(replica.describeEnd(ending))))),
  ])
}

export async function storeCommands() {
  await setUp('replicas')
  const store = (/** @type {string} */ line) => startNode(CLI, 'store', ...line.split(' '))
  const replicas = PIDS.map((pid) => start(pid, 'keys'))
  await Promise.all(replicas.map((replica) => printing(replica, 'keys ')))
  // The second backup replaces the first.
  for (let count = 0; count < 2; count++) await outputOf(store('backup cluster.json backups.jsonl --timeout 60000'))
  expectConfirmedIn(readFileSync('backups.jsonl', 'utf8'))
  const refused = store('inspect data/1')
  await outputOf(refused, 1)
  match(refused.err, /a running replica is using/)
  await kill(replicas)

  // After a kill, one of the folders may lack the latest writes; these replicas have all read them.
  await outputOf(store('inspect data/1'))
  renameSync('data', 'former')
  await outputOf(store('recover former/1 --to data'))
}

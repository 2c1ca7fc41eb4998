// @ts-check
/** Follows the README and two tutorials of the installed package. Wine has no Ctrl+C, so it kills. */
import { deepEqual, equal, match } from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGE, enter, outputOf, printing, startLine, startNode } from './programs.js'

/** Returns the code blocks of a page in one language. */
function blocksOf(/** @type {string} */ page, /** @type {string} */ language) {
  const blocks = readFileSync(join(PACKAGE, page), 'utf8').matchAll(/^```(.*)\n([^]*?)^```/gm)
  return [...blocks].flatMap(([, info, body = '']) => (info === language ? [body] : []))
}

export async function quickStart() {
  const [hello = ''] = blocksOf('docs/protocols/node.md', 'js')
  writeFileSync('hello.mjs', hello)
  const [one, two] = [startNode('hello.mjs', '1'), startNode('hello.mjs', '2')]
  await Promise.all([printing(one, 'from 2 { beat: 1 }'), printing(two, 'from 1 { beat: 1 }')])
  await Promise.all([one.kill(), two.kill()])

  enter('election')
  await outputOf(startNode('election.test.js'))
  startNode('main.js', '2')
  await printing(startNode('main.js', '1'), 'node 1 leads')
  match(await outputOf(startNode('search.js')), /^one leader: /m)
}

export async function storeTutorial() {
  const page = 'docs/store/first-store.md'
  for (const block of blocksOf(page, 'sh')) await outputOf(startLine(block.trim()))
  writeFileSync('app.mjs', blocksOf(page, 'js').join('\n'))
  const apps = ['1', '2', '3'].map((pid) => startNode('app.mjs', pid))
  await Promise.any(apps.map((app) => printing(app, 'start number 3')))
  await Promise.all(apps.map((app) => printing(app, 'online: [1,2,3]')))
  const holder = await Promise.any(apps.map((app) => printing(app, 'wrote report').then(() => app)))
  await holder.kill()
  const others = apps.filter((app) => app !== holder)
  await Promise.any(others.map((app) => printing(app, 'wrote report', app.output.length)))
  await printing(startNode('app.mjs', `${apps.indexOf(holder) + 1}`), 'start number 4')
}

export async function paxosTutorial() {
  const page = 'docs/protocols/paxos.md'
  enter('paxos')
  const [paxos = '', draw = '', explore = '', main = ''] = blocksOf(page, 'js')
  for (const [name, text] of Object.entries({ paxos, draw, explore, main })) writeFileSync(`${name}.mjs`, text)
  const [drawn, failure, passed] = blocksOf(page, 'text')
  equal(await outputOf(startNode('draw.mjs')), drawn)

  const [added = '', kept = ''] = `${blocksOf(page, 'diff')}`.split('\n').map((line) => line.slice(1))
  writeFileSync('paxos.mjs', paxos.replace(kept, `${added}\n${kept}`))
  equal(await outputOf(startNode('explore.mjs')), failure)
  writeFileSync('paxos.mjs', paxos)
  equal(await outputOf(startNode('explore.mjs')), passed)

  const choose = async (/** @type {string[]} */ ...wishes) => {
    const nodes = wishes.map((wish, index) => startNode('main.mjs', `${index + 1}`, wish))
    const lines = await Promise.all(nodes.map((node) => node.nextLine()))
    await Promise.all(nodes.map((node) => node.kill()))
    return lines
  }
  const chosen = [...(await choose('tea', 'coffee', 'milk')), ...(await choose('water', 'juice', 'soda'))]
  match(`${chosen[0]}`, /^chosen: (tea|coffee|milk)$/)
  deepEqual(chosen, Array(6).fill(chosen[0]))
}

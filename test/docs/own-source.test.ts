/** Runs the discovery page's own source against a registry whose first answer fails. */
import * as rxjs from 'rxjs'
import { expect, it } from 'vitest'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'
import { readFileSync } from 'node:fs'
import { simulate } from '../../src/testing.ts'
import { steady } from '../../src/discovery.ts'

it('logs a failed poll, and polls again', () => {
  const fences = fencesOf(readFileSync(absolute('docs/running/discovery.md'), 'utf8'))
  const { body } = fences.find((one) => one.body.includes('membersInConsul'))!
  const code = body.replaceAll(/^(import|declare|const node) .*$/gm, '')
  simulate({ peers: 2 }, (world) => {
    const node = world.node(1)
    const answers = [rxjs.throwError(() => 'outage'), rxjs.of(node.peers.value)]
    const errors: unknown[] = []
    const console = { error: (error: unknown) => errors.push(error) }
    const scope = { ...rxjs, steady, node, console, membersInConsul: () => answers.shift() }
    world.as(1, () => {
      node.removePeer(2)
      new Function('scope', `with (scope) { ${code} }`)(scope)
    })
    world.run(6_000)
    expect([errors, [...node.peers.value.keys()]]).toEqual([['outage'], [2]])
  })
})

/** A worker thread tells of its stuck run, with the built library and the real clock. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it } from 'vitest'
import { Program } from '../../../../tools/harness/program.js'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'

const SCENARIO = `let seed
export default {
  peers: 2, untilMs: 3_000, faults: false, conditions: { delay: { kind: 'fixed', ms: 1 } },
  checks: (_, plan) => void (seed = plan.seed),
  protocol(node) {
    const pass = () => node.outbox.next({ pid: 3 - node.pid, msg: 'sync' })
    pass()
    return node.inbox.subscribe(() => seed === 10 && pass(Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)))
  },
}`

it('passes the line on while the run lasts', { timeout: 180_000 }, async () => {
  const file = join(tempFolder(), 'scenario.mjs')
  writeFileSync(file, SCENARIO)
  const code = `import('rx-cluster/testing').then(({ explore }) => {
    const stop = new AbortController()
    const progress = (line) => line.includes('has run for') && stop.abort(line)
    explore({ scenario: new URL('${pathToFileURL(file)}'), seeds: 16, cores: 2, progress, signal: stop.signal, throwOnFailure: false }).catch(console.log)
  })`
  const { out } = await new Program([process.execPath, '-e', code]).ended
  expect(out).toMatch(/^explore: seed 10 has run for \d+ s, .* message is "sync"; plan: seed 10;/)
})

// @ts-check
/** On NATS, a node that uses services or topics must not look healthy beside one of the release. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { StepFailure } from '../steps.js'
import { Instance } from './instances.js'
import { THIS_BUILD } from './releases.js'
import { TRANSPORTS } from './transports.js'

/** The step that a refusal and a warning must name. */
export const FULL_STOP = 'stop all nodes of one release before'
/**
 * How long a late node waits before it uses services and topics. Its peers have dialled it by then,
 * and have found that it uses none.
 */
export const SETUP_MS = 1_000
/** How long a reported problem must last: longer than a heartbeat. */
const LASTING_MS = 4_000

/**
 * Each node must report the older one by pid and confirm no message, until that one has closed.
 *
 * @param {Instance[]} nodes of this build
 * @param {Instance} older
 */
export async function expectReportUntilClosed(nodes, older) {
  const pid = await older.first('pid')
  const inHealth = { problems: [{ severity: 'error', pids: [pid] }] }
  for (const node of nodes) {
    await node.reaches('olderInHealth', inHealth)
    const fromLine = node.program.lines.length
    // The first call could be false for another reason: it waits for the listeners to be known.
    for (let count = 0; count < 2; count++) {
      if (await node.publish()) throw new StepFailure(`whenPublished is true beside node ${pid}`)
    }
    const warnings = node.reported('olderWarning').map(String)
    if (!warnings.some((text) => text.includes(`node ${pid} `) && text.includes(FULL_STOP)))
      throw new StepFailure(`no warning names node ${pid} and the step: ${JSON.stringify(warnings)}`)
    await sleep(LASTING_MS)
    const changes = node.reported('olderInHealth', fromLine)
    if (changes.length > 0)
      throw new StepFailure(`the problem has changed while node ${pid} runs: ${JSON.stringify(changes)}`)
  }
  await older.close()
  for (const node of nodes) {
    await node.reaches('olderInHealth', { problems: [] })
    // One call may still report the messages that the older node has not confirmed.
    await node.publish()
    if (!(await node.publish())) throw new StepFailure(`whenPublished stays false without node ${pid}`)
  }
}

/**
 * Runs a node of `createNode` with this build. The release runs one peer before it, and one later.
 *
 * @param {import('../steps.js').Check} check
 * @param {string} release
 * @param {string} folder
 * @returns {Promise<string>} a summary
 */
export async function meetOlderNodes(check, release, folder) {
  mkdirSync(folder)
  const server = await TRANSPORTS.nats({ check, build: release, folder, pids: [1, 2, 3] })
  const config = join(folder, 'cluster.json')
  /** @type {Instance[]} */
  const started = []
  /** @param {string} build @param {number} pid @param {number} [setupMs] */
  const start = async (build, pid, setupMs) => {
    const instance = new Instance(build, { config, pid, setupMs })
    started.push(instance)
    await instance.first('pid')
    return instance
  }
  try {
    const early = await start(release, 1)
    const node = await start(THIS_BUILD, 2)
    await expectReportUntilClosed([node], early)
    await expectReportUntilClosed([node], await start(release, 3, SETUP_MS))
    await node.close()
  } finally {
    await Promise.all(started.map(({ program }) => program.kill()))
    server?.close()
  }
  return 'a node with topics reported an early and a late older peer'
}

/** Runs the operating procedures as written, in turn, on one cluster of processes with keys. */
import { type ChildProcess, execFile, fork } from 'node:child_process'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import { absolute, textOf } from '../../docs/documents.ts'
import { commandHere } from '../../cli/command.ts'
import { createPackedProject } from '../../docs/packed-project.ts'
import { fencesOf } from '../../docs/fences.ts'
import { join } from 'node:path'
import { once } from 'node:events'
import { openClient } from '../../../src/cli/open-client.ts'
import { promisify } from 'node:util'

const network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}.`
const PATIENT = { timeout: 60_000 }
const units = new Map<number, ChildProcess>()
let cwd: string

function blocks(page: string, language: string) {
  return fencesOf(textOf(`store/${page}`))
    .filter(({ info }) => info === language)
    .map(({ body }) => body.trim())
}

async function systemctl(verb: string, pid: number) {
  if (verb !== 'start') {
    units.get(pid)!.kill('SIGTERM')
    expect(await once(units.get(pid)!, 'exit')).toEqual([0, null])
  }
  if (verb === 'stop') return
  units.set(pid, fork('orders.mjs', [`${pid}`], { cwd, execArgv: ['--no-warnings'] }))
  await once(units.get(pid)!, 'message')
}

/** Runs a block line by line, standing in for systemd. Every command must succeed. */
async function run(block = '') {
  const unrolled = block.replace(
    /for pid in (.+); do\n([^]+)done/,
    (_, pids: string, body: string) =>
      pids
        .split(' ')
        .map((pid) => body.replaceAll('$pid', pid))
        .join(''),
  )
  let output = ''
  for (const line of unrolled.trim().split(/\n */)) {
    const [, verb, pid] = /^systemctl (\w+) orders@(\d)$/.exec(line) ?? []
    const local = line
      .replace(/^rx-cluster store .*/, `$& --timeout ${PATIENT.timeout}`)
      .replace(/^rx-cluster/, `"${process.execPath}" node_modules/rx-cluster/dist/cli/main.js`)
      .replaceAll('10.0.0.', network)
    if (verb !== undefined) await systemctl(verb, Number(pid))
    else output = (await promisify(execFile)('sh', ['-c', local], { cwd })).stdout
  }
  return output
}

async function call(pid: number, name: string, argument?: unknown) {
  units.get(pid)!.send([name, argument])
  return (await once(units.get(pid)!, 'message'))[0]
}

const config = () => join(cwd, 'cluster.json')
const store = (words: string, ...args: string[]) => commandHere('store', ...words.split(' '), config(), ...args)

describe.runIf(process.platform === 'linux')('operating a group', { timeout: 180_000 }, () => {
  const machines = blocks('state-machines#Upgrading a state machine', 'js')
  beforeAll(async () => {
    cwd = createPackedProject()
    copyFileSync(absolute('test/examples/deploy/orders.mjs'), join(cwd, 'orders.mjs'))
    writeFileSync(join(cwd, 'machine.mjs'), machines[0]!)
    await run('rx-cluster init --keys --hosts 10.0.0.1 10.0.0.2 10.0.0.3')
    await Promise.all([1, 2, 3].map((pid) => systemctl('start', pid)))
    expect(await call(1, 'count')).toBe(1)
  }, 180_000)
  afterAll(() => {
    for (const unit of units.values()) unit.kill('SIGKILL')
    rmSync(cwd, { recursive: true, maxRetries: 5 })
  })

  it('upgrades a state machine', async () => {
    const [allButOne, last] = blocks('state-machines#Upgrading a state machine', 'sh')
    expect(await call(1, 'book', -5)).toBe(-5)
    writeFileSync(join(cwd, 'machine.mjs'), machines[1]!)
    expect(await run(allButOne)).toContain(blocks('state-machines#Upgrading a state machine', 'text')[0])
    expect(await call(1, 'book', -5)).toBe(-10)
    await run(last)
    const replicas = async () =>
      JSON.parse((await store('status', '--group', 'ledger', '--json')).out).replicas
    await expect
      .poll(replicas, PATIENT)
      .toMatchObject([1, 2, 3].map((pid) => ({ pid, version: 2 })))
    expect([await call(2, 'book', -1), await call(3, 'book', 1)]).toEqual(['COMMAND_FAILED', -9])
  })

  it('shows who runs a singleton, while another command is connected', async () => {
    const token = await call(2, 'hold', 'report\n')
    await using other = await openClient(config(), {})
    const second = await openClient(config(), {})
    expect([other.pid, second.pid]).toEqual([1000, 1001])
    expect(await store('locks')).toMatchObject({ code: 4, err: expect.stringContaining('its own occasional client') })
    await second.close()
    expect(JSON.parse((await store('locks', '--json')).out)).toMatchObject({ holder: 2, token })
    expect((await store('locks')).out).toMatch(/^report\\n +2 +\d+ +\d+ s +60,000 ms +-$/m)
    expect(await store('status', '--group', 'leger')).toMatchObject({
      code: 1,
      out: expect.stringContaining('one of: store, ledger'),
    })
  })

  it('replaces a disk, and meanwhile refuses a removal that would lose the majority', async () => {
    const [wipe, replace] = blocks('backup#Replacing a disk', 'sh')
    await run(wipe)
    await expect.poll(() => call(3, 'state'), PATIENT).toBe('excluded')
    const status = async () => {
      const { code, out } = await store('status')
      return `${code} ${out.replace(/next: .* store member/, 'next: rx-cluster store member').replace(`${cwd}/`, '')}`
    }
    await expect
      .poll(status, PATIENT)
      .toMatch(new RegExp(`^1 [^]*${blocks('backup#Replacing a disk', 'text')[0]}`))
    expect(await store('member remove', '2', '--timeout', '60000')).toMatchObject({
      code: 1,
      err: expect.stringMatching(/nothing was changed: .* lose its majority.* 3 first/),
    })
    expect(await call(2, 'count')).toBe(2)
    expect(await run(replace)).toMatch(/is healthy: node \d leads 3 voters/)
    expect(await call(3, 'count')).toBe(3)
  })

  it('moves the leader to a new machine, under writes', async () => {
    await store('transfer', '1')
    const move = { isDone: false }
    let count = 3
    const write = async () => {
      while (!move.isDone) {
        expect(await call(2, 'count')).toBe(++count)
        await new Promise((resolve) => setTimeout(resolve, 100))
      }
    }
    const moved = run(blocks('backup#Moving to new machines', 'sh').join('\n'))
    const [status] = await Promise.all([moved.finally(() => (move.isDone = true)), write()])
    expect(status.match(/(?<=^ +)\d/gm)).toEqual(['2', '3', '4'])
    expect(await call(4, 'count')).toBe(count + 1)
    const removal = await store(
      'member remove',
      '1',
      '--group',
      'ledger',
      '--json',
      '--timeout',
      '60000',
    )
    expect(JSON.parse(removal.out)).toEqual({ group: 'ledger', voters: [2, 3] })
  })
})

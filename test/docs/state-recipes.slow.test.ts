/** The recipes of the manual that keep state in a retained topic, as they stand there. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cron } from 'croner'
import { type Observable, firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type ClusterNode, retainedMap } from '../../src/index.ts'
import { simulateAsync } from '../../src/testing.ts'
import { cluster } from '../services/flow/cluster.ts'
import { removeBlocks, writeBlocks } from './code-blocks.ts'
import { absolute } from './documents.ts'

async function recipeOf(page: string, name: string) {
  const blocks = writeBlocks(readFileSync(absolute(`docs/how-to/${page}.md`), 'utf8'), name)
  const { file } = blocks.find((block) => readFileSync(block.file, 'utf8').includes(`function ${name}`))!
  return import(/* @vite-ignore */ file).finally(() => removeBlocks(name))
}

const { onSchedule } = await recipeOf('instances', 'onSchedule')
const { Prices, auction, bid } = await recipeOf('shared-state', 'auction')

it.each(['0 6 * * *', '0 6 1 * *'].flatMap((schedule) => ['fails', 'hangs', 'succeeds'].map((outcome) => [schedule, outcome])))(
  'each tick of "%s" runs once, if a deploy follows a run that %s',
  async (schedule, outcome) => {
    const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => logged.mockRestore())
    const cron = new Cron(schedule, { timezone: 'UTC' })
    const done: number[] = []
    let tick = 0
    const protocol = async (node: ClusterNode, { restarts }: { restarts: number }) =>
      onSchedule(node, 'report', cron, async () => {
        const isOld = tick === 2 && restarts === 0
        if (isOld && outcome === 'fails') throw new Error('a bug that the deploy fixes')
        await sleep(isOld && outcome === 'hangs' ? 3_600_000 : 1_000)
        done.push(tick)
      })
    await simulateAsync({ peers: 2, connected: true, protocol }, async (world) => {
      await world.sleep(5_000)
      for (tick = 1; tick <= 3; tick++) {
        // Pausing saves simulating the idle days.
        const nowMs = world.as(1, () => Date.now())
        for (const pid of world.pids) world.pause(pid)
        await world.sleep(cron.nextRun(new Date(nowMs))!.getTime() - nowMs - 60_000)
        for (const pid of world.pids) world.resume(pid)
        await world.sleep(180_000)
        for (const pid of tick === 2 ? world.pids : []) {
          if (outcome === 'hangs') world.crash(pid)
          else await world.node(pid).close()
          world.restart(pid)
          await world.sleep(60_000)
        }
      }
    })
    expect(done).toEqual([1, 2, 3])
  },
)

it('the owner of a lot refuses a lower bid, also after each step of a deploy and after kills', () =>
  simulateAsync({ peers: 3, connected: true, protocol: async (node) => auction(node).subscribe() }, async (world) => {
    const offer = async (lot: string, amount: number) => (await world.as(1, (node) => firstValueFrom<{ msg: boolean }>(bid(node, lot, amount)))).msg
    for (const [step, pid] of [1, 2, 3, 1, 2, 3, 1].entries()) {
      await world.sleep(3_000)
      for (const lot of ['clock', 'old vase', 'rug', '>']) {
        const answers = [0, 50, 20].map((more) => offer(lot, 50 * step + more))
        expect(await Promise.all(answers)).toEqual([false, true, false])
      }
      await world.sleep(100)
      if (step < 3) await world.node(pid).close()
      else world.crash(pid)
      world.restart(pid)
    }
  }))

it('an owner that was frozen can overwrite a confirmed bid, as the manual warns', () =>
  cluster((on, world) => {
    for (const pid of world.pids) on(pid, auction, 500)
    const offer = (pid: number, amount: number) => on(pid, (node): Observable<{ pid: number; msg: boolean }> => bid(node, 'clock', amount), 500).values[0]
    const owner = offer(1, 10)!.pid
    const other = (owner % 3) + 1
    world.pause(owner)
    offer(other, 20)
    world.run(13_000)
    expect(offer(other, 50)?.msg).toBe(true)
    world.resume(owner)
    world.run(10_000)
    expect(on(other, (node) => retainedMap(node, Prices)).values[0]?.values.get('clock')).toBe(20)
  }))

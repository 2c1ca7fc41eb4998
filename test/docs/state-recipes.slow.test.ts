/** The recipes that keep state in a retained topic, and one of earlier releases. */
// @module-tag simulation
import { setTimeout as sleep } from 'node:timers/promises'
import { Cron } from 'croner'
import { type Observable, firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { onSchedule } from '../../examples/jobs/on-schedule.ts'
import { orderEvents } from '../../examples/services/order-events.ts'
import { type ClusterNode, defineTopic, joinCluster, publishOne, retainedMap } from '../../src/index.ts'
import { simulateAsync } from '../../src/testing.ts'
import { cluster } from '../services/flow/cluster.ts'
import { Devices, deviceStates, report } from './one-owner-per-key.ts'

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

it('the job goes on after a clock that was a day ahead, and warns of it', async () => {
  const warned = vi.spyOn(console, 'warn').mockImplementation(() => {})
  onTestFinished(() => warned.mockRestore())
  const owners: number[] = []
  const protocol = async (node: ClusterNode) =>
    onSchedule(node, 'report', new Cron('* * * * *'), async () => void owners.push(node.pid))
  await simulateAsync({ peers: 2, connected: true, protocol }, async (world) => {
    await world.sleep(70_000)
    for (const sign of '+-') {
      world.inject(`skew ${owners[0]} x1 ${sign}86400000ms`)
      await world.sleep(120_000)
    }
    owners.length = 0
    await world.sleep(300_000)
  })
  expect(owners).toHaveLength(5)
  expect(warned.mock.calls).toEqual([[expect.stringContaining('lies in the future')]])
})

const readingsAt = (node: ClusterNode, name: string) =>
  firstValueFrom(retainedMap(node, Devices)).then(({ values }) => [...(values.values() as Iterable<{ name: string; readings: object }>)].find((one) => one.name === name)?.readings)

it('the owner of a device keeps all its readings, also through each step of a deploy and through kills', () =>
  simulateAsync({ peers: 3, connected: true, protocol: async (node) => deviceStates(node).subscribe() }, async (world) => {
    const names = ['pump', 'old valve', 'a.b', '>']
    for (const [step, pid] of [1, 2, 3, 1, 2, 3, 1].entries()) {
      await world.sleep(3_000)
      for (const name of names) {
        const answers = ['x', 'y'].map((key) => world.as(1, (node) => firstValueFrom(report(node, name, { [key + step]: step }))))
        expect(await Promise.all(answers)).toMatchObject([{ msg: true }, { msg: true }])
      }
      await world.sleep(100)
      if (step < 3) await world.node(pid).close()
      else world.crash(pid)
      world.restart(pid)
    }
    for (const name of names) expect(Object.keys((await world.as(2, (node) => readingsAt(node, name))) ?? {})).toHaveLength(14)
  }))

it('an owner that was frozen overwrites no confirmed report', () =>
  cluster((on, world) => {
    for (const pid of world.pids) on(pid, deviceStates, 500)
    const send = (pid: number, readings: Record<string, number>) => on(pid, (node): Observable<{ pid: number; msg: boolean }> => report(node, 'pump', readings), 500).values[0]
    const owner = send(1, { a: 1 })!.pid
    const other = (owner % 3) + 1
    world.pause(owner)
    send(other, { b: 2 })
    world.run(13_000)
    expect(send(other, { c: 3 })?.msg).toBe(true)
    world.resume(owner)
    world.run(10_000)
    expect(on(other, (node) => retainedMap(node, Devices)).values[0]?.values.get('pump')).toEqual({ name: 'pump', readings: { a: 1, c: 3 } })
  }))

const anyValueOf = (name: string) => defineTopic({ name, value: z.unknown(), retain: 1 })

it.each(['is behind a partition', 'cannot read the values'])('an instance that %s serves and runs its job, but writes no default', async (why) => {
  const [AnyDevices, AnyRuns] = [anyValueOf('devices'), anyValueOf('last-run')]
  const isApart = why === 'is behind a partition'
  const [state, lastRun] = isApart ? [{ name: 'pump', readings: { a: 1 } }, 7] : ['of another release', 'of another release']
  const nodes = new Map<number, ClusterNode>()
  let runs = 0
  const protocol = async (_: ClusterNode, { pid, restarts }: { pid: number; restarts: number }) => {
    const node = await joinCluster({ cluster: 'shop', dns: 'shop.test' })
    nodes.set(pid, node)
    if (pid === 1) {
      publishOne(node, AnyDevices, 'pump', state)
      publishOne(node, AnyRuns, 'report', lastRun)
    } else if (restarts > 0) {
      deviceStates(node).subscribe()
      onSchedule(node, 'report', { nextRun: (last: Date) => new Date(last.getTime() + 200_000) } as Cron, async () => void runs++)
    }
  }
  await simulateAsync({ peers: 2, protocol }, async (world) => {
    const valueOf = async (topic: typeof AnyRuns, subject: string) => (await world.as(1, () => firstValueFrom(retainedMap(nodes.get(1)!, topic)))).values.get(subject)
    await world.sleep(5_000)
    if (isApart) world.partition([1], [2])
    world.crash(2)
    world.restart(2)
    await world.sleep(80_000)
    expect(await world.as(2, () => firstValueFrom(report(nodes.get(2)!, 'pump', { b: 2 })))).toMatchObject({ msg: false })
    const ownRuns = await world.as(2, () => firstValueFrom(retainedMap(nodes.get(2)!, AnyRuns, 'report')))
    expect([ownRuns.values.get('report'), await valueOf(AnyDevices, 'pump')]).toEqual([isApart ? undefined : lastRun, state])
    await world.sleep(200_000)
    expect(runs).toBe(1)
  })
})

it('each step of a saga runs once, although an instance shuts down in the middle', async () => {
  const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
  onTestFinished(() => logged.mockRestore())
  const buses = new Map<number, { emit(event: object): void; stop(): Promise<void> }>()
  const steps = ['placed', 'paid', 'shipped']
  const done: string[] = []
  function protocol(node: ClusterNode): void {
    const bus = orderEvents(node, async ({ type, orderId }: { type: string; orderId: string }) => {
      await sleep(50)
      done.push(`${orderId} ${type}`)
      if (type !== 'shipped') bus.emit({ type: steps[steps.indexOf(type) + 1]!, orderId })
    })
    buses.set(node.pid, bus)
  }
  const orderIds = Array.from({ length: 60 }, (_, at) => `${at}`)
  await simulateAsync({ peers: 3, connected: true, protocol }, async (world) => {
    await world.sleep(1_000)
    for (const orderId of orderIds) {
      world.as(3, () => buses.get(3)!.emit({ type: 'placed', orderId }))
      await world.sleep(3)
    }
    await world.as(3, (node) => buses.get(3)!.stop().then(() => node.close()))
    await world.sleep(1_000)
  })
  expect(logged.mock.calls).toEqual([])
  expect(done.toSorted()).toEqual(orderIds.flatMap((id) => steps.map((step) => `${id} ${step}`)).toSorted())
})

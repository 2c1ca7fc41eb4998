/** The operator, who causes the events of a plan, lets the cluster rest, and at last closes it. */
import { filter, firstValueFrom, race, timer } from 'rxjs'
import { defectsAtRest, runLastRound } from './application.js'
import { isCalm } from './judges.js'
import { delayLinks } from './late-links.js'
import { causeOutage } from './outages.js'
import { PIDS } from './plan.js'
import { causeStalls } from './stalls.js'

export async function operate(plan, history) {
  const { world, processes, troubles } = history
  const current = (pid) => processes.findLast((self) => self.pid === pid)
  async function waitFor(what, holds) {
    for (const endMs = world.nowMs + 60_000; !holds(); await world.sleep(20))
      if (world.nowMs > endMs) throw new Error(`waited a minute for ${what}`)
  }
  /** Resolves with undefined if the promise takes longer. The judge then names what is open. */
  async function within(ms, promise) {
    const values = []
    const endMs = world.nowMs + ms
    void promise.then((value) => values.push(value))
    while (values.length === 0 && world.nowMs < endMs) await world.sleep(20)
    return values[0]
  }
  async function close(pid, isStoreFirst) {
    const self = current(pid)
    if (isStoreFirst) {
      self.storeClosingMs = world.nowMs
      world.as(pid, () => void self.store.close().then(() => (self.storeClosedMs = world.nowMs)))
      await waitFor('store.close()', () => self.storeClosedMs !== undefined)
    }
    self.closingMs = world.nowMs
    world.as(pid, (node) => void node.close().then(() => (self.closedMs = world.nowMs)))
    await waitFor('close()', () => self.closedMs !== undefined)
  }
  /** Resolves while the next message of a node is on its way, or after a second without one. */
  async function untilSend(pid) {
    const sends = world.trace.pipe(filter((event) => event.type === 'sent' && event.pid === pid))
    await firstValueFrom(race(sends, timer(1_000)))
    await world.sleep(0.1)
  }
  function crash(pid, downMs, losing) {
    troubles.push({ kind: 'crash', pid, startMs: world.nowMs, endMs: world.nowMs + downMs })
    const self = current(pid)
    self.crashedMs = world.nowMs
    world.inject({ type: 'crash', pid, losing })
    for (const scope of history.scopes) if (scope.self === self) scope.endMs ??= world.nowMs
  }
  async function restart(pid, { kind, ms, isStoreFirst, losing }) {
    const former = current(pid)
    if (losing?.length > 0) await untilSend(pid)
    if (kind === 'crash') crash(pid, ms, losing)
    else await close(pid, isStoreFirst)
    await world.sleep(ms)
    world.restart(pid)
    await waitFor('a restart', () => current(pid) !== former && current(pid).isReady)
  }
  async function disturb({ kind, pid, ms, isInboxFirst, lateLinks }) {
    troubles.push({ kind, pid, startMs: world.nowMs, endMs: world.nowMs + ms })
    if (kind === 'pause') world.pause(pid)
    else
      world.partition(
        [pid],
        PIDS.filter((other) => other !== pid),
      )
    await world.sleep(ms)
    if (kind === 'pause') world.inject({ type: 'resume', pid, isInboxFirst })
    else world.heal()
    await delayLinks(history, lateLinks)
  }

  await delayLinks(history, plan.lateLinks)
  await waitFor('the start', () => PIDS.every((pid) => current(pid)?.isReady))
  for (const event of plan.events) {
    await world.sleep(event.afterMs)
    if (event.kind === 'restart' || event.kind === 'crash') await restart(event.pid, event)
    else if (event.kind === 'rolling') for (const pid of PIDS) await restart(pid, event)
    else await disturb(event)
  }
  for (const outage of plan.outages ?? []) {
    await waitFor('calm', () => isCalm(history, world.nowMs))
    await causeOutage(history, current, outage)
  }
  if (plan.stalls) {
    await waitFor('calm', () => isCalm(history, world.nowMs))
    await causeStalls(history, current, plan.stalls)
  }
  await world.sleep(1_000)
  history.isQuiet = true
  const updates = history.calls.filter(({ step }) => step.kind === 'update')
  await world.sleep(4_000)
  // Unawaited updates of one key can come faster than the network's round trips allow. Their backlog
  // may run out for as long as it moves.
  while (updates.some(({ endMs }) => endMs > world.nowMs - 1_000)) await world.sleep(1_000)
  await waitFor('calm', () => isCalm(history, world.nowMs))
  for (const client of plan.clients)
    await within(
      30_000,
      world.as(client.pid, () => runLastRound(current(client.pid), client)),
    )
  await world.sleep(8_000)
  history.restMs = world.nowMs
  history.maps = PIDS.map((pid) => JSON.stringify([...current(pid).map.values].sort()))
  history.watches = PIDS.map(current).map(({ changes, watched }) => ({
    changes: changes?.slice(),
    watched,
  }))
  world.as(1, () =>
    current(1)
      .store.list('')
      .subscribe((entries) => (history.entries = entries)),
  )
  await waitFor('a listing', () => history.entries)
  history.defects = []
  for (const pid of PIDS) {
    const defects = world.as(pid, () => defectsAtRest(current(pid), plan))
    history.defects.push(...((await within(10_000, defects)) ?? ['a lock is not answered']))
    await world.sleep(250)
  }
  troubles.push({ kind: 'shutdown', startMs: world.nowMs, endMs: Infinity })
  await Promise.all(PIDS.map((pid) => close(pid)))
  await world.sleep(1_000)
}

/** Textbook protocols that trust their links, each with a bug that real processes would show. */
import * as rx from 'rxjs'
import { BROADCAST, majority, withSelf } from '../../../src/index.ts'
import type { Plan, Scenario, World } from '../../../src/testing.ts'

const BASE = { peers: 3, minPeers: 3, untilMs: 3_000 }

/** Checks that the nodes end with the same outputs. @param isCrashFinal excuses nodes that have crashed */
function checkSameOutputs(world: World, { healedMs }: Plan, isCrashFinal: boolean): void {
  const outputs = new Map(world.pids.map((pid) => [pid, new Set<unknown>()]))
  world.trace.subscribe((event) => {
    if (event.type === 'crashed' && isCrashFinal) outputs.delete(event.pid)
    if (event.type === 'output') outputs.get(event.pid)?.add(event.value)
  })
  const agree = () => new Set([...outputs.values()].map((set) => `${[...set].sort()}`)).size < 2
  if (healedMs !== undefined) world.at(healedMs + 500, () => world.eventually('all or none', 15_000, agree))
}

/** Reliable broadcast among nodes that stop at a crash. A value is relayed at most `relaysMax` times. */
function broadcast(relaysMax: number): Scenario {
  return {
    ...BASE,
    peers: 4,
    commands: (random) => [1, 2, 3].map((pid) => ({ atMs: 200 + random() * 1_500, pid, name: 'say' })),
    protocol(node, { restarts }, commands) {
      if (restarts > 0) return rx.NEVER
      const own = commands.pipe(rx.map(() => ({ value: node.pid, hops: 0 })))
      const heard = node.inbox.pipe(rx.map(({ msg }) => msg as { value: number; hops: number }))
      return rx.merge(own, heard).pipe(
        rx.distinct(({ value }) => value),
        rx.tap(({ value, hops }) => {
          if (hops <= relaysMax) node.outbox.next({ pid: BROADCAST, msg: { value, hops: hops + 1 } })
        }),
        rx.map(({ value }) => value),
      )
    },
    checks: (world, plan) => checkSameOutputs(world, plan, true),
  }
}

/** Node 1 announces decisions, and after a restart repeats those that are not done. */
function coordinator(doneAt: 'send' | 'receipts'): Scenario {
  return {
    ...BASE,
    spared: [2, 3],
    commands: () => ['a', 'b'].map((name, at) => ({ atMs: 400 + 50 * at, pid: 1, name })),
    protocol(node, { storage }, commands) {
      if (node.pid !== 1) return node.inbox.pipe(rx.map(({ msg }) => msg))
      const announce = (name: string) => {
        if (doneAt === 'receipts') storage.set(name, 'open')
        const receipts = node.deliver({ pid: BROADCAST, msg: name })
        return receipts.pipe(rx.tap({ complete: () => storage.delete(name) }), rx.ignoreElements(), rx.startWith(name))
      }
      return rx.concat([...storage.keys()], commands.pipe(rx.map(({ name }) => name))).pipe(rx.mergeMap(announce))
    },
    checks: (world, plan) => checkSameOutputs(world, plan, false),
  }
}

/** Node 2 grants node 1 leases, under which it serves the reads of node 3. */
function lease(endedBy: 'timer' | 'clock'): Scenario {
  return {
    ...BASE,
    recoveryMs: 100,
    protocol({ pid, inbox, outbox }) {
      if (pid === 2) return rx.interval(200).subscribe(() => outbox.next({ pid: 1, msg: Date.now() + 300 }))
      if (pid === 3) return rx.interval(150).subscribe(() => outbox.next({ pid: 1, msg: 'read' }))
      const [reads, grants] = rx.partition(inbox, ({ msg }) => msg === 'read')
      const serveUntil = (endMs: number) =>
        reads.pipe(
          endedBy === 'clock' ? rx.takeWhile(() => Date.now() < endMs) : rx.takeUntil(rx.timer(endMs - Date.now())),
          rx.map(() => (Date.now() > endMs + 50 ? 'expired' : 'valid')),
        )
      return grants.pipe(
        rx.map(({ msg }) => msg as number),
        rx.filter((endMs) => Date.now() < endMs),
        rx.switchMap(serveUntil),
      )
    },
    checks: (world) =>
      world.check('lease', (trace) =>
        trace.pipe(
          rx.filter((event) => event.type === 'output' && event.value === 'expired'),
          rx.map(() => 'served a read after the lease'),
        ),
      ),
  }
}

/** Each node says hello at its first start, and the highest pid leads. */
function election(waitsFor: 'timer' | 'all'): Scenario {
  return {
    ...BASE,
    protocol({ pid, inbox, outbox, peers }, { restarts }) {
      if (restarts > 0) return rx.NEVER
      outbox.next({ pid: BROADCAST, msg: 'hello' })
      return inbox.pipe(
        waitsFor === 'all' ? rx.take(peers.value.size) : rx.takeUntil(rx.timer(500)),
        rx.every((hello) => hello.pid < pid),
        rx.filter(Boolean),
      )
    },
    // Nodes that never crash leave the bug to the late links.
    maxDown: 0,
    checks: (world) =>
      world.check('one leader', (trace) =>
        trace.pipe(
          rx.filter(({ type }) => type === 'output'),
          rx.skip(1),
          rx.map(() => 'two leaders'),
        ),
      ),
  }
}

/** Each node is told to propose, and decides once it has also heard a majority. */
export function proposals(listensFrom: 'start' | 'proposal', withinMs = 12_000): Scenario {
  return {
    ...BASE,
    maxDown: 0,
    commands: (random) => [1, 2, 3].map((pid) => ({ atMs: random() * 500, pid, name: 'propose' })),
    protocol(node, _local, commands) {
      const { inbox, outbox, peers } = withSelf(node)
      // Stands for the protocol's other roles.
      inbox.subscribe()
      const proposed = commands.pipe(rx.tap(() => outbox.next({ pid: BROADCAST, msg: 'proposal' })))
      const heard = inbox.pipe(majority(peers))
      const both: rx.Observable<unknown> =
        listensFrom === 'start' ? rx.zip(proposed, heard) : proposed.pipe(rx.switchMap(() => heard))
      return both.pipe(rx.map(() => 'decided'))
    },
    checks(world) {
      const decided = new Set<number>()
      world.trace.subscribe((event) => event.type === 'output' && decided.add(event.pid))
      world.eventually('all decide', withinMs, () => decided.size === 3)
    },
  }
}

export const PROCESS_BUGS = {
  'a broadcast that is never relayed': { wrong: broadcast(0), correct: broadcast(Infinity) },
  'a broadcast that is relayed only once': { wrong: broadcast(1), correct: broadcast(Infinity) },
  'a decision that is done at its send': { wrong: coordinator('send'), correct: coordinator('receipts') },
  'a lease that a timer ends': { wrong: lease('timer'), correct: lease('clock') },
  'an election that needs a punctual start': { wrong: election('timer'), correct: election('all') },
  'a proposer that listens too late': { wrong: proposals('proposal'), correct: proposals('start') },
}

/** What `explore` checks of the Raft example: a register on top of its log, with a client on every node. */
import { type CallRecord, type Scenario, answersEveryCall, linearizableCalls } from 'rx-cluster/testing'
import { oneEntryPerIndex, oneLeaderPerTerm, recordCalls, registerModel } from 'rx-cluster/testing'
import * as rx from 'rxjs'
import type { Output, raft } from './raft.ts'

type Call = { id: number; type: 'read' | 'write'; value?: number | undefined }

export const raftScenario = (protocol: typeof raft): Scenario<{ name: 'call'; args: Call }, Output | CallRecord> => ({
  peers: 3, minPeers: 3, untilMs: 6_000, recoveryMs: 3_000, strict: true, envelopeFaults: true,
  commands: (random) =>
    [1, 2, 3, 4, 5, 6].map((id) => ({
      atMs: random() * 3_000, pid: 1 + Math.floor(random() * 3), name: 'call',
      args: random() < 0.6 ? { id, type: 'write', value: id } : { id, type: 'read' },
    })),
  protocol: (node, { disk, report }, commands) => {
    const proposals = new rx.Subject<Call>()
    const outputs = protocol(node, disk, proposals).pipe(rx.share())
    // The state machine skips a call that a retry has put into the log again.
    const register = outputs.pipe(
      rx.mergeMap((output) => ('entry' in output ? [output.entry.command as Call] : [])),
      rx.distinct(({ id }) => id),
      rx.scan((last, { id, value }) => ({ id, value: value ?? last.value }), { id: 0 } as Omit<Call, 'type'>),
      rx.tap(({ value }) => report({ register: value })),
      rx.share(),
    )
    const perform = (call: Call) => {
      const retries = rx.timer(0, 300).pipe(rx.tap(() => proposals.next(call)), rx.ignoreElements())
      return rx.merge(register, retries).pipe(rx.first(({ id }) => id === call.id), rx.map(({ value }) => value))
    }
    return rx.merge(outputs, register.pipe(rx.ignoreElements()), commands.pipe(rx.map(({ args }) => args), recordCalls(perform)))
  },
  checks: (world, plan) => {
    world.check('one leader', oneLeaderPerTerm((output) => ('leader' in output ? output : undefined)))
    world.check('agreement', oneEntryPerIndex((output) => ('entry' in output ? output : undefined)))
    world.check('linearizable', linearizableCalls(registerModel))
    answersEveryCall(world, plan)
  },
})

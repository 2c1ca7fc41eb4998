/**
 * A chain of three nodes that all serve reads (Terrace and Freedman, "Object Storage on CRAQ", 2009).
 * A node with an unconfirmed write asks the tail which version to read.
 *
 * The error (Whittaker, github.com/mwhittaker/craq_bug, 2020): the confirmation of a later version
 * overtakes the tail's answer, and the node deletes the version that the answer names.
 * The correction: the node then reads the later version.
 */
import * as rx from 'rxjs'
import type { Mailbox, Pid } from '../../../src/index.ts'
import type { Local, Scenario } from '../../../src/testing.ts'
import {
  type Edition,
  type RegisterOutput,
  draw,
  freshReads,
  on,
  stable,
  upTo,
  wire,
} from './parts.ts'

const HEAD = 1
const TAIL = 3

type Call = { name: 'write' } | { name: 'read'; args: number }
type Message =
  | { type: 'write' | 'confirm'; version: number }
  | { type: 'query'; id: number }
  | { type: 'version'; id: number; version: number }

function link(node: Mailbox, local: Local, calls: rx.Observable<Call>, edition: Edition) {
  const { received, send } = wire<Message>(node)
  // The number of a version also stands for its value.
  const state = stable(local, { clean: 0, versions: [0] })
  const outputs = new rx.Subject<RegisterOutput>()
  const openReads = new Set<number>()
  const newest = () => Math.max(...state.versions)

  function write(version: number) {
    if (version <= newest()) return
    state.versions.push(version)
    if (node.pid === TAIL) confirm(version)
    else send(node.pid + 1, { type: 'write', version })
  }

  function confirm(version: number) {
    if (version <= state.clean) return
    state.clean = version
    state.versions = state.versions.filter((kept) => kept >= version)
    if (node.pid === HEAD) outputs.next({ type: 'written', value: version })
    else send(node.pid - 1, { type: 'confirm', version })
  }

  function beginRead(id: number) {
    openReads.add(id)
    outputs.next({ type: 'reading', id })
    if (newest() === state.clean) endRead(id, state.clean)
    else send(TAIL, { type: 'query', id })
  }

  function endRead(id: number, named: number) {
    if (!openReads.delete(id)) return
    const version = edition === 'corrected' ? Math.max(named, state.clean) : named
    outputs.next({ type: 'read', id, value: state.versions.find((kept) => kept === version) })
  }

  function onMessage(from: Pid, msg: Message) {
    switch (msg.type) {
      case 'write':
        return write(msg.version)
      case 'confirm':
        return confirm(msg.version)
      case 'query':
        return send(from, { type: 'version', id: msg.id, version: state.clean })
      case 'version':
        return endRead(msg.id, msg.version)
    }
  }

  return rx.merge(
    outputs,
    on(received, ({ from, msg }) => onMessage(from, msg)),
    on(calls, (call) => (call.name === 'write' ? write(newest() + 1) : beginRead(call.args))),
  )
}

/** Ten writes and ten reads. The chain relies on links that keep their order. */
export const craq = (edition: Edition): Scenario<Call, RegisterOutput> => ({
  peers: 3,
  minPeers: 3,
  untilMs: 2_000,
  commands: (random) =>
    upTo(10).flatMap((id) => [
      { atMs: draw(random, 1_000), pid: HEAD, name: 'write' },
      { atMs: draw(random, 1_000), pid: draw(random, 3), name: 'read', args: id },
    ]),
  protocol: (node, local, calls) => link(node, local, calls, edition),
  checks: (world) => world.check('fresh reads', freshReads),
})

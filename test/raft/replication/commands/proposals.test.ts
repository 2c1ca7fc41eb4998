/** The commands of a node: which session and number they have, and when they are sent again. */
import {
  COMMAND_OFFSET,
  type CommandHeader,
  decodeCommand,
  decodeSession,
} from '../../../../src/raft/consensus/log/command.ts'
import { describe, expect, it } from 'vitest'
import { ClusterError } from '../../../../src/common/model/cluster-error.ts'
import { ENTRY_KIND, visitEntries } from '../../../../src/raft/consensus/log/entries.ts'
import { type PendingOutcome, Proposals } from '../../../../src/raft/replication/commands/proposals.ts'

const APPLIED = {
  type: 'applied',
  applied: { index: 1, term: 1, command: 0, result: 0 },
} as const

/** Records what is sent: `session`, or the headers of commands. */
class Client {
  readonly outcomes: PendingOutcome[] = []
  readonly proposals: Proposals
  #nonce = 0
  #sent: unknown[] = []

  constructor() {
    this.proposals = new Proposals(
      (proposals) => {
        for (const { bytes } of proposals) this.#record(bytes)
      },
      () => ++this.#nonce,
    )
  }

  #record(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    visitEntries(bytes, (kind, start, end) => {
      const isSession = kind === ENTRY_KIND.session
      this.#sent.push(isSession ? decodeSession(view, start, end) : decodeCommand(view, start, end))
    })
  }

  add(count = 1, bytes = 0): void {
    for (let index = 0; index < count; index++) {
      const payload = new Uint8Array(COMMAND_OFFSET + bytes)
      this.proposals.add({ payload, settle: (outcome) => this.outcomes.push(outcome) })
    }
    this.proposals.flush()
  }

  /** Returns what was sent since the last call. */
  get sent(): readonly unknown[] {
    return this.#sent.splice(0)
  }
}

const header = (session: number, number: number, settled = 1): CommandHeader => ({
  session,
  number,
  settled,
})

/** Returns a client with a session, whose name is 10. */
function openClient(): Client {
  const client = new Client()
  client.proposals.onLeader(true)
  client.add()
  client.proposals.onSession(1, 10)
  expect(client.sent).toEqual([1, header(10, 1)])
  return client
}

describe('the commands of a node', () => {
  it('wait for a leader, then for a session', () => {
    const client = new Client()
    client.add(2)
    expect(client.sent).toEqual([])
    client.proposals.onLeader(true)
    client.add()
    expect(client.sent).toEqual([1])
    client.proposals.onSession(2, 9)
    expect(client.sent).toEqual([])
    client.proposals.onSession(1, 10)
    expect(client.sent).toEqual([header(10, 1), header(10, 2), header(10, 3)])
  })

  it('are sent again, as they were, to each new leader', () => {
    const client = openClient()
    client.add()
    client.proposals.onLeader(false)
    client.add()
    expect(client.sent).toEqual([header(10, 2)])
    client.proposals.onLeader(true)
    expect(client.sent).toEqual([header(10, 1), header(10, 2), header(10, 3)])
  })

  it('are sent again where nothing has a result for a while', () => {
    const client = openClient()
    client.add()
    client.proposals.checkProgress()
    client.proposals.onCommand(header(10, 1), APPLIED)
    client.proposals.checkProgress()
    expect(client.sent).toEqual([header(10, 2)])
    client.proposals.checkProgress()
    expect(client.sent).toEqual([header(10, 2, 2)])
  })

  it('are sent again where the oldest is lost, although later ones get results', () => {
    const client = openClient()
    client.proposals.checkProgress()
    client.add()
    client.proposals.onCommand(header(10, 2), APPLIED)
    client.proposals.checkProgress()
    expect(client.sent).toEqual([header(10, 2), header(10, 1)])
  })

  it('have one outcome each, whatever is in the log', () => {
    const client = openClient()
    client.proposals.onCommand(header(10, 1), APPLIED)
    client.proposals.onCommand(header(10, 1), APPLIED)
    client.proposals.onCommand(header(11, 2), APPLIED)
    expect(client.outcomes).toEqual([APPLIED])
    expect(client.proposals).toMatchObject({ size: 0, bytes: 0 })
  })

  it('go on in the next session where theirs has expired', () => {
    const client = openClient()
    client.add()
    expect(client.sent).toEqual([header(10, 2)])
    client.proposals.onCommand(header(10, 1), { type: 'expired' })
    client.proposals.onCommand(header(10, 2), { type: 'expired' })
    expect(client.sent).toEqual([2])
    client.proposals.onSession(2, 20)
    expect(client.sent).toEqual([header(20, 1), header(20, 2)])
    expect(client.outcomes).toEqual([])
  })

  it('are cancelled only before they are sent', () => {
    const client = openClient()
    const command = { payload: new Uint8Array(COMMAND_OFFSET), settle: () => undefined }
    client.proposals.add(command)
    expect(client.proposals.cancel(command)).toBe(true)
    client.proposals.add(command)
    client.proposals.flush()
    expect(client.proposals.cancel(command)).toBe(false)
  })

  it('end with whether they were sent', () => {
    const client = openClient()
    client.proposals.onLeader(false)
    client.add()
    const cause = new ClusterError('CLOSED', 'the replica of count is closed')
    client.proposals.close(cause)
    expect(client.outcomes).toEqual([
      { type: 'ended', wasSent: true, cause },
      { type: 'ended', wasSent: false, cause },
    ])
  })

  it('are split into blocks of limited size', () => {
    const sizes: number[] = []
    const proposals = new Proposals(
      (sent) => sizes.push(...sent.map(({ bytes }) => bytes.length)),
      () => 1,
    )
    proposals.onLeader(true)
    const payload = new Uint8Array(100_000)
    for (let index = 0; index < 5; index++) proposals.add({ payload, settle: () => undefined })
    proposals.flush()
    proposals.onSession(1, 10)
    expect(sizes.length).toBe(4)
    expect(Math.max(...sizes)).toBeLessThan(256 * 1024)
  })
})

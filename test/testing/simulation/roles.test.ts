/** The faults by which a test tells a story: `timeout`, `isolate`, and roles in place of pids. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { BROADCAST } from '../../../src/index.ts'
import { type Protocol, type World, parseFault, renderFault, simulate, simulateAsync } from '../../../src/testing.ts'

/** Returns what happens from now on: the outputs, and the faults that are not on one envelope. */
function log(world: World): string[] {
  const lines: string[] = []
  const fromMs = world.nowMs
  world.trace.subscribe((event) => {
    if (event.type === 'output') lines.push(`${Math.round(event.atMs - fromMs)} ${event.pid}: ${event.value}`)
    if (event.type === 'fault' && !event.envelope) lines.push(`${Math.round(event.atMs - fromMs)} ${event.fault}`)
  })
  return lines
}
const run = (protocol: Protocol, network: string, body: (world: World) => void = () => {}) =>
  simulate({ peers: 3, connected: true, protocol, network }, (world) => {
    const lines = log(world)
    body(world)
    world.run(1_000)
    return lines
  })
const onTwo = (source: () => rx.Observable<unknown>): Protocol => (node) => (node.pid === 2 ? source() : rx.NEVER)
const echo: Protocol = (node) => node.inbox.pipe(rx.map(({ pid, msg }) => `${msg} from ${pid}`))
const says = (...lanes: [pid: number, marbles: string][]) => (world: World) => lanes.forEach((lane) => world.sends(...lane))

describe('timeout', () => {
  it('fires the next timer, and brings the later ones forward by as much', () => {
    const timers = () => rx.merge(...[300, 500].map((ms) => rx.timer(ms).pipe(rx.map(() => ms))))
    expect(run(onTwo(timers), '10ms (timeout 2)')).toEqual(['10 timeout 2', '10 2: 300', '210 2: 500'])
  })

  it('ends a debounceTime, which reads the clock', () => {
    const silence = () => rx.concat(rx.of('silence'), rx.NEVER).pipe(rx.debounceTime(700))
    expect(run(onTwo(silence), '10ms (timeout 2)')).toEqual(['10 timeout 2', '10 2: silence'])
  })

  it('skips a cancelled timer, and leaves the links alone', () => {
    const protocol: Protocol = (node, { scheduler }) => {
      rx.timer(100).subscribe().unsubscribe()
      return rx.merge(rx.timer(3_600_000, scheduler), echo(node, undefined as never) as rx.Observable<string>)
    }
    const lines = run(protocol, '10ms (timeout 2)', (world) => {
      world.expectLinks(2).toBe(' 1s ')
      world.sends(2, '20ms a')
    })
    expect(lines).toEqual(['10 timeout 2', '10 2: 0', '21 1: a from 2', '21 3: a from 2'])
  })

  it('waits for a timer, and fails if the protocol never sets one', () => {
    const late: Protocol = (node) => node.inbox.pipe(rx.switchMap(() => rx.timer(5_000)))
    expect(run(late, '(timeout 2)', says([1, '--a']))).toEqual(['0 timeout 2', '3 2: 0'])
    expect(() => run(echo, '(timeout 2)')).toThrow('"timeout 2": the protocol on node 2 has set no timer')
  })

  it('fires a setTimeout of an async protocol', async () => {
    const protocol = (_: unknown, { output }: { output(value: unknown): void }) => {
      const startMs = Date.now()
      setTimeout(() => output(Date.now() - startMs), 5_000)
    }
    const lines = await simulateAsync({ peers: 1, protocol, network: '10ms (timeout 1)' }, async (world) => {
      const lines = log(world)
      await world.sleep(100)
      return lines
    })
    expect(lines).toEqual(['10 timeout 1', '10 1: 5000'])
  })
})

describe('isolate', () => {
  it('loses the envelopes between a node and the others, until it moves or ends', () => {
    const lines = run(echo, '(isolate 1) 9ms (isolate 2) 9ms (isolate none)', says([1, '-a 10ms b 10ms c'], [2, '--d']))
    expect(lines.filter((line) => line.includes('from'))).toEqual(['3 3: d from 2', '13 3: b from 1', '24 2: c from 1', '24 3: c from 1'])
  })

  it('lets the isolated nodes hear each other, and ends with heal', () => {
    const lines = run(echo, '(isolate 1,2) 9ms (heal)', says([3, '-a 10ms b'], [1, '--c']))
    expect(lines.filter((line) => line.includes('from'))).toEqual(['3 2: c from 1', '13 1: b from 3', '13 2: b from 3'])
  })
})

describe('a role', () => {
  const faults = (network: string, body: (world: World) => void) => run(echo, network, body).filter((line) => !line.includes('from'))
  const toThree = (world: World) => world.at(world.nowMs + 2, () => world.node(2).outbox.next({ pid: 3, msg: 'a' }))

  it('stands for an end of the last message of a name', () => {
    expect(faults('10ms (crash sender[a]; pause sender[b])', (world) => (toThree(world), world.sends(1, 'b')))).toEqual(['10 crash 2', '10 pause 1'])
    expect(faults('10ms (cut sender[a]>receiver[a])', toThree)).toEqual(['10 cut 2>3'])
  })

  it('can be given a name, which stays when another node takes the role', () => {
    const body = (world: World) => {
      toThree(world)
      world.at(world.nowMs + 15, () => world.node(1).outbox.next({ pid: BROADCAST, msg: 'a' }))
    }
    expect(faults('10ms (name sender[a] old; crash [old]) 19ms (restart [old]; pause sender[a])', body)).toEqual(['10 crash 2', '30 restart 2', '30 pause 1'])
  })

  it('can wait for the next message', () => {
    expect(faults('(crash sender for 5ms after next a)', toThree)).toEqual(['3 crash 2', '8 restart 2'])
    expect(faults('(isolate receiver after next a 2>*)', toThree)).toEqual(['3 isolate 3'])
    expect(faults('(isolate receiver after next a 2>3)', toThree)).toEqual(['3 isolate 3'])
    for (const route of ['*>2', '3>*']) expect(() => faults(`(isolate receiver after next a ${route})`, toThree)).toThrow(/no such envelope/)
    expect(faults('(name sender x after 3rd envelope) 9ms (pause [x])', says([1, 'a'], [3, '--b']))).toEqual(['10 pause 3'])
  })

  it.each([
    ['(crash sender[a])', '"crash sender[a]": no a has arrived yet; the messages so far were: none'],
    ['10ms (crash [old])', 'no node has the name old: name one first'],
    ['(crash sender after next b)', 'no such envelope arrived; the messages so far were: a'],
    ['(explode sender[a])', '"explode sender[a]" is not a fault'],
    ['(crash sender)', '"crash sender" is not a fault'],
    ['(isolate 4)', 'there is no node 4'],
    ['10ms (cut sender[a]-7)', 'there is no node 7'],
  ])('%s is refused', (network, message) => {
    expect(() => run(echo, network, toThree)).toThrow(message)
  })

  it('is no role if a message has that name', () => {
    expect(parseFault('crash 2 after next sender')).toMatchObject([{ type: 'envelope', name: 'sender' }])
  })

  it.each(['timeout 2', 'isolate 1,3', 'isolate none', 'name 2 old', 'drop next a sender[b]>*', 'pause receiver for 5ms after 2nd a'])(
    '%s is written as it was read',
    (text) => expect(parseFault(text).map(renderFault)).toEqual([text]),
  )
})

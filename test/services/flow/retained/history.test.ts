/** What a node retains, against plain lists. */
import { describe, expect, it } from 'vitest'
import type { Incarnation } from '../../../../src/common/model/envelope.ts'
import { compareEntries, entryOf } from '../../../../src/services/flow/retained/history/entry.ts'
import type { Entry } from '../../../../src/services/flow/retained/history/entry.ts'
import { FETCH, differing, entriesOfAll, sumsOf } from '../../../../src/services/flow/retained/fetching/fetch.ts'
import { History } from '../../../../src/services/flow/retained/history/history.ts'
import { Watermarks } from '../../../../src/services/flow/retained/feeds/watermarks.ts'
import { diceOf, upTo } from '../manual-time.ts'

const cellOf = (bytes: number) => ({ memory: new Uint8Array(bytes + 2), start: 2, end: bytes + 2 })
const cell = cellOf(0)
const entry = (subject: string, stamp: number, rest: Partial<Entry> = {}): Entry => ({ pid: 1, incarnation: 'a' as Incarnation, subject, stamp, previous: 0, isTombstone: false, bornMs: 0, cell, ...rest })
const of = (name: string | number) => ({ incarnation: `${name}` as Incarnation })

describe('History', () => {
  it('keeps what a list does that applies the documented limits', () => {
    for (const seed of upTo(60)) {
      const dice = diceOf(seed)
      const limits = { count: 1 + dice(3), bytes: 1_280 + 256 * dice(20), ageMs: 12 }
      const [forgotten, dropped]: [string[], string[]] = [[], []]
      const history = new History(limits, { changed: (subject, last) => last ?? forgotten.push(subject) })
      let model: [subject: string, entries: Entry[]][] = []
      let cleared: Entry[] = []
      const bytes = () => model.reduce((sum, [, all]) => all.reduce((part, one) => part + 510 + one.cell.end, sum + 768), 0)
      const young = (all: Entry[], nowMs: number) => all.filter(({ bornMs }) => nowMs - bornMs < limits.ageMs)
      const [seen, expected]: [string[], string[]] = [[], []]
      for (const nowMs of upTo(40)) {
        const subject = 'abcd'.charAt(dice(4))
        const one = entry(subject, 1 + dice(12), { isTombstone: dice(7) === 0, bornMs: nowMs, cell: cellOf(256 * dice(2)) })
        const former = model.find(([name]) => name === subject)?.[1] ?? []
        history.add(one)
        const fits = 768 + 510 + one.cell.end <= limits.bytes
        if (fits && !former.some(({ stamp, isTombstone }) => stamp === one.stamp || (isTombstone && stamp > one.stamp))) {
          const all = [...former, one].toSorted((a, b) => a.stamp - b.stamp)
          const at = all.findLastIndex(({ isTombstone }) => isTombstone)
          model = [...model.filter(([name]) => name !== subject), [subject, [...(at < 0 ? [] : all.slice(at, at + 1)), ...all.slice(at + 1).slice(-limits.count)]]]
        }
        const prune = () => (model = model.filter(([name, all]) => all.length > 0 || !dropped.push(name)))
        const holderOf = (tombstone: Entry) => model.find(([, all]) => all[0] === tombstone)
        for (cleared.push(one); bytes() > limits.bytes; prune()) {
          cleared = cleared.filter((other) => other.isTombstone && holderOf(other))
          ;(cleared[0] ? holderOf(cleared[0]) : model[0])?.[1].shift()
        }
        if (dice(6) === 0) {
          history.expire(nowMs)
          model = model.map(([name, all]) => [name, young(all.slice(-1), nowMs).length === 0 ? [] : young(all, nowMs)])
          prune()
        }
        const text = (name: string, all: readonly Entry[]) => `${name}:${all.map(({ stamp }) => stamp)}`
        seen.push(`${history.bytes} ${history.size === 0} ${history.has(subject)} ${[...history.subjects()].map((name) => text(name, history.of(name, nowMs)))}`)
        expected.push(`${bytes()} ${model.length === 0} ${model.some(([name]) => name === subject)} ${model.map(([name, all]) => text(name, young(all, nowMs)))}`)
      }
      expect([seen, forgotten.toSorted()], `seed ${seed}`).toEqual([expected, dropped.toSorted()])
    }
  })
})

it('a history finds the subjects of a pattern as a regular expression does', () => {
  const dice = diceOf(1)
  const textOf = (tokens: string) => upTo(1 + dice(3)).map(() => tokens.charAt(dice(tokens.length))).join('.')
  const history = new History({ count: 1, bytes: Infinity, ageMs: Infinity })
  for (const stamp of upTo(2_000)) {
    if (dice(3) === 0) history.add(entry(textOf('abc'), stamp + 1))
    else history.forget(textOf('abc'))
    const pattern = textOf('ab*') + (dice(2) === 0 ? '.>' : '')
    const expression = new RegExp(`^${pattern.replaceAll('.', '\\.').replaceAll('*', '\\w').replace('>', '.+')}$`)
    expect(history.subjects(pattern).toSorted()).toEqual(history.subjects().filter((one) => expression.test(one)).toSorted())
  }
})

describe('Entry', () => {
  it('is ordered by stamp, then pid, then incarnation', () => {
    const sorted = [entry('z', 1, { pid: 9 }), entry('y', 2, of('b')), entry('x', 2, of('c')), entry('w', 2, { pid: 2 })]
    expect(sorted.map((one) => sorted.map((other) => Math.sign(compareEntries(one, other))))).toEqual(upTo(4).map((row) => upTo(4).map((column) => Math.sign(row - column))))
  })

  it.each([
    [['t', 'a', 1], { stamp: 0, previous: 0, isTombstone: false }],
    [['t', 'a', 1, { k: 'v' }, 7, 5], { stamp: 7, previous: 5, isTombstone: false }],
    [['', 'a', undefined, undefined, 7, 5, 't'], { stamp: 7, previous: 5, isTombstone: true }],
    [['', 'a', undefined, undefined, 0, 0, 't'], undefined],
    [['t', 'a.*', 1], undefined],
    [['t', 'a', 1, 5], undefined],
    [['t', 'a', 1, undefined, -1, 0], undefined],
    [['t', 'a', 1, undefined, 1, 'x'], undefined],
  ])('reads %j as %j, with a cell of its own', (fields, expected) => {
    const lent = cellOf(3)
    const read = entryOf({ pid: 4, ...of('i') }, fields, lent, 9)
    lent.memory.fill(1)
    expect(read && { ...read, cell: [...read.cell.memory] }).toEqual(expected && { ...expected, pid: 4, incarnation: 'i', subject: 'a', bornMs: 9, cell: [0, 0, 0] })
  })
})

describe('Watermarks', () => {
  it('only rise, by publisher and subject, and leave a floor when a subject is forgotten', () => {
    const watermarks = new Watermarks()
    for (const one of [entry('a', 9), entry('a', 5), entry('b', 3), entry('c', 7), entry('a', 2, of('other'))]) watermarks.set(one)
    const read = () => [...'abcd'].map((subject) => watermarks.of(entry(subject, 0)))
    expect(read()).toEqual([9, 3, 7, 0])
    watermarks.forget('a')
    watermarks.forget('c')
    expect([read(), watermarks.of(entry('d', 0, of('other')))]).toEqual([[9, 3, 9, 9], 2])
  })

  it('forget the publishers with the oldest stamps, after very many restarts', () => {
    const watermarks = new Watermarks()
    watermarks.set(entry('a', 5_000, of('lasting')))
    for (const index of upTo(1_030)) watermarks.set(entry('a', index + 1, of(index)))
    watermarks.forget('a')
    expect(['lasting', 0, 500, 1_029].map((name) => watermarks.of(entry('a', 0, of(name))))).toEqual([5_000, 0, 501, 1_030])
  })
})

describe('a fetch', () => {
  const all = upTo(160).map((index) => entry(`s${index % 80}`, index + 1))
  const last = all[159] as Entry

  it('brings everything to a node that has nothing, and nothing to one that has all', () =>
    expect([differing(all, sumsOf([])).length, differing(all, sumsOf(all.toReversed())).length, differing([last], sumsOf([last])).length]).toEqual([160, 0, 0]))

  it.each([
    ['lacks an entry', all.slice(0, -1)],
    ['lacks an early entry of the subject', all.toSpliced(79, 1)],
    ['has another stamp', all.with(159, { ...last, stamp: 999 })],
    ['has that stamp of another publisher', all.with(159, { ...last, ...of('b') })],
  ])('brings the subject, and few others, to a node that %s', (_, own) => {
    const sent = differing(all, sumsOf(own))
    expect([sent.filter(({ subject }) => subject === last.subject).length, sent.length < 50]).toEqual([2, true])
  })

  it('lists and hashes a history once for all who ask, until it changes or an entry expires', () => {
    const history = new History({ count: 2, bytes: Infinity, ageMs: 10 })
    for (const one of all) history.add(one)
    const listAt = (nowMs: number) => entriesOfAll({ entriesOf: (pattern) => history.of(pattern, nowMs) }, ['>'])
    expect(sumsOf(listAt(1))).toBe(sumsOf(listAt(2)))
    history.add(entry('new', 500, { bornMs: 5 }))
    expect(listAt(5)).toHaveLength(161)
    history.forget('s0')
    expect([listAt(5).length, listAt(10).length]).toEqual([159, 1])
  })

  it('makes a fetch request that is accepted, however much the node has', () =>
    expect(FETCH.request(['t', '>', sumsOf(upTo(1_100).map((index) => entry('a', index)))])).toBe(true))
})

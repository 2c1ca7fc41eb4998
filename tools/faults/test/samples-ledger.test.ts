/** The ledger of `faults -- samples` finds what it is meant to find. */
import { expect, it } from 'vitest'
import { Client, Ledger, type Life, type Promises } from '../samples/ledger.js'

const life = (more: Partial<Life> = {}): Life => ({
  name: 'one',
  endMs: Infinity,
  isKilled: false,
  ...more,
})
const upTo = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, index) => from + index)
const hear = (client: Client, ids: number[]) => ids.forEach((id) => client.heard(id))

/** A sender accepts event n at second n, for 30 s. Returns the symptoms of a tab that leaves at 40 s. */
function symptomsOf(
  promises: Promises,
  play: (tab: Client, ledger: Ledger) => void,
  sender = life(),
) {
  const ledger = new Ledger(promises)
  const tab = new Client('tab', 0)
  ledger.clients.push(tab)
  for (const id of upTo(0, 30)) {
    const sentMs = 1_000 * id + 1
    const posting = { id, key: id, sender, sentMs, acceptedMs: sentMs + 1 }
    if (sentMs < sender.endMs) ledger.postings.push(posting)
  }
  play(tab, ledger)
  tab.leftMs = Math.min(tab.leftMs, 40_000)
  return ledger.audit().problems.map((line) => /: (.* \(\d+\))/.exec(line)?.[1])
}

/** Has one stream, at a healthy instance unless another is given. */
const hearing =
  (ids: number[], instance = life()) =>
  (tab: Client) => {
    tab.opened(instance, 0)
    hear(tab, ids)
  }

/** Its instance ends at 10 s, and its next stream is ready at 12.5 s. */
const moving =
  (ids: number[], retryMs = 100, old = life({ endMs: 10_000 })) =>
  (tab: Client) => {
    hearing(upTo(0, 10), old)(tab)
    tab.closed(10_000, retryMs)
    tab.opened(life(), 12_500)
    hear(tab, ids)
  }

it('passes a stream that has every event once', () => {
  expect(symptomsOf({}, hearing(upTo(0, 30)))).toEqual([])
})

it('finds a hole, a missing end and a repeat', () => {
  expect(symptomsOf({}, hearing([0, ...upTo(2, 30)]))).toEqual(['lost (1)'])
  expect(symptomsOf({}, hearing(upTo(0, 27)))).toEqual(['lost (3)'])
  expect(symptomsOf({}, hearing([...upTo(0, 30), 7]))).toEqual(['repeated (1)'])
})

it('lets a client leave before the last events, but not with a hole', () => {
  const leaving = (ids: number[]) => (tab: Client) => {
    hearing(ids)(tab)
    tab.leftMs = 4_500
  }
  expect(symptomsOf({}, leaving([0, 1]))).toEqual([])
  expect(symptomsOf({}, leaving([0, 2]))).toEqual(['lost (1)'])
})

it('blames a healthy instance for a closed stream, and for what its client then misses', () => {
  const symptoms = symptomsOf({ tellsGaps: true }, moving(upTo(13, 30), 100, life()))
  expect(symptoms).toEqual(['disconnected (1)', 'lost (3)'])
})

it('wants a short retry in a deploy, and a client that comes back', () => {
  expect(symptomsOf({ tellsGaps: true }, moving(upTo(13, 30)))).toEqual([])
  expect(symptomsOf({ tellsGaps: true }, moving(upTo(13, 30), 3_000))).toEqual(['blind (1)'])
  const givingUp = (tab: Client) => {
    hearing(upTo(0, 10), life({ endMs: 10_000 }))(tab)
    tab.closed(10_000)
  }
  expect(symptomsOf({}, givingUp)).toEqual(['blind (1)'])
})

it('lets a page replace the stream of a paused instance', () => {
  const leaving = (old: Life) => (tab: Client) => {
    hearing(upTo(0, 10), old)(tab)
    tab.opened(life(), 10_000)
    hear(tab, upTo(10, 30))
  }
  expect(symptomsOf({}, leaving(life({ pause: { fromMs: 5_000, toMs: 15_000 }, endMs: 20_000 })))).toEqual([])
  expect(symptomsOf({}, hearing(upTo(0, 20), life({ endMs: 20_000 })))).toEqual(['blind (1)'])
})

it('expects nothing more of a stream that its page has closed, but wants a replay by the next', () => {
  const paused = life({ pause: { fromMs: 5_000, toMs: 20_000 } })
  const leaving = (ids: number[], first = paused) => (tab: Client) => {
    hearing(upTo(0, 5), first)(tab)
    tab.abandoned(10_000)
    if (ids.length === 0) return
    tab.opened(paused, 26_000)
    hear(tab, ids)
  }
  expect(symptomsOf({ retains: 15 }, leaving(upTo(12, 30)))).toEqual([])
  expect(symptomsOf({ retains: 15 }, leaving(upTo(14, 30)))).toEqual(['not replayed (1)'])
  expect(symptomsOf({ retains: 15 }, leaving([]))).toEqual(['blind (1)'])
  expect(symptomsOf({ retains: 15 }, leaving(upTo(12, 30), life()))).toEqual(['lost (7)'])
})

it('wants a gap soon after what a killed instance has not sent', () => {
  const killed = life({ endMs: 9_500, isKilled: true })
  const toldAt = (atMs: number) => (tab: Client) => {
    hearing(upTo(0, 9))(tab)
    tab.toldOfGap(atMs)
  }
  expect(symptomsOf({ tellsGaps: true }, toldAt(15_000), killed)).toEqual([])
  expect(symptomsOf({ tellsGaps: true }, toldAt(8_000), killed)).toEqual(['untold (1)'])
  expect(symptomsOf({ tellsGaps: true }, toldAt(30_000), killed)).toEqual(['untold (1)'])
  expect(symptomsOf({ retains: 100 }, hearing(upTo(0, 8)), killed)).toEqual(['lost (1)'])
})

it('wants the replay of what is still retained, without repeats in a page', () => {
  expect(symptomsOf({ retains: 100 }, moving(upTo(10, 30)))).toEqual([])
  expect(symptomsOf({ retains: 100 }, moving(upTo(8, 30)))).toEqual(['repeated (2)'])
  expect(symptomsOf({ retains: 100 }, moving(upTo(13, 30)))).toEqual(['not replayed (3)'])
  expect(symptomsOf({ retains: 3 }, moving(upTo(13, 30)))).toEqual(['not replayed (1)'])
})

it('lets a paused instance lose only what a retained topic no longer has', () => {
  const paused = life({ pause: { fromMs: 5_000, toMs: 20_000 } })
  const play = hearing([...upTo(0, 5), ...upTo(8, 30)], paused)
  expect(symptomsOf({ retains: 10 }, play)).toEqual([])
  expect(symptomsOf({ retains: 100 }, play)).toEqual(['lost (3)'])
  expect(symptomsOf({}, play)).toEqual(['lost (3)'])
})

it('lets a healthy instance lose only what a paused sender had not sent, and is no longer retained', () => {
  const paused = life({ pause: { fromMs: 5_000, toMs: 20_000 } })
  const lacking =
    (id: number) =>
    (tab: Client, { postings }: Ledger) => {
      for (const posting of postings.slice(5, 20)) posting.acceptedMs = 20_001
      hearing(upTo(0, 30).filter((one) => one !== id))(tab)
    }
  expect(symptomsOf({ retains: 17 }, lacking(4), paused)).toEqual([])
  expect(symptomsOf({ retains: 17 }, lacking(3), paused)).toEqual(['lost (1)'])
  expect(symptomsOf({ retains: 17 }, lacking(6), paused)).toEqual(['lost (1)'])
})

/** Event 9 overwrites the key of event 5, which the tab hears last. Then `more` happens before the comparison. */
const overtaken =
  (more: (tab: Client) => void = () => {}, comparedMs = 39_000) =>
  (tab: Client, ledger: Ledger) => {
    ledger.postings[9]!.key = 5
    hearing([...upTo(0, 5), ...upTo(6, 30), 5])(tab)
    more(tab)
    ledger.compareValues(comparedMs)
  }

it('finds an old value that has followed a newer one, if the sample tells of gaps', () => {
  expect(symptomsOf({ tellsGaps: true }, overtaken())).toEqual(['stale (1)'])
  expect(symptomsOf({ retains: 100 }, overtaken())).toEqual([])
})

it('lets a page correct an old value by reloading at a gap or at its next stream', () => {
  const told = (tab: Client) => tab.toldOfGap(35_000)
  const reopened = (tab: Client) => tab.opened(life(), 35_000)
  expect(symptomsOf({ tellsGaps: true }, overtaken(told))).toEqual([])
  expect(symptomsOf({ tellsGaps: true }, overtaken(reopened))).toEqual([])
})

it('finds an old value that arrives after the reload', () => {
  const reloadingEarly = (tab: Client, ledger: Ledger) => {
    ledger.postings[9]!.key = 5
    hearing([...upTo(0, 5), ...upTo(6, 30)])(tab)
    tab.toldOfGap(30_000)
    tab.heard(5)
    ledger.compareValues(39_000)
  }
  expect(symptomsOf({ tellsGaps: true }, reloadingEarly)).toEqual(['stale (1)'])
})

it('finds a missed value that was written after the reload', () => {
  const reloadingEarly = (tab: Client, ledger: Ledger) => {
    hearing(upTo(0, 9))(tab)
    tab.toldOfGap(9_000)
    ledger.compareValues(39_000)
  }
  const killed = life({ endMs: 9_500, isKilled: true })
  expect(symptomsOf({ tellsGaps: true }, reloadingEarly, killed)).toContain('stale (1)')
})

it('keeps a stale value as a finding although the page reloads later', () => {
  const reloadingLate = (tab: Client, ledger: Ledger) => {
    overtaken()(tab, ledger)
    tab.toldOfGap(39_500)
    ledger.compareValues(39_900)
  }
  expect(symptomsOf({ tellsGaps: true }, reloadingLate)).toEqual(['stale (1)'])
})

it('compares no value whose event may be in flight, and no page that has left', () => {
  const leaving = (tab: Client) => void (tab.leftMs = 38_000)
  expect(symptomsOf({ tellsGaps: true }, overtaken(undefined, 14_000))).toEqual([])
  expect(symptomsOf({ tellsGaps: true }, overtaken(undefined, 14_100))).toEqual(['stale (1)'])
  expect(symptomsOf({ tellsGaps: true }, overtaken(leaving))).toEqual([])
})

it('finds a refused event', () => {
  const refusing = (tab: Client, { postings }: Ledger) => {
    postings[0]!.acceptedMs = Infinity
    hearing(upTo(1, 30))(tab)
  }
  expect(symptomsOf({}, refusing)).toEqual(['refused (1)'])
})

it('finds a client that gets no stream, and one that hangs on an ended instance', () => {
  expect(symptomsOf({}, () => {})).toEqual(['blind (1)'])
  expect(symptomsOf({}, hearing(upTo(0, 10), life({ endMs: 10_000 })))).toEqual(['blind (1)'])
})

it('fails a period in which nothing has arrived', () => {
  const ledger = new Ledger({})
  ledger.periods.push({ name: 'pause', fromMs: 0 })
  expect(ledger.audit().problems).toEqual(['pause: no event has arrived'])
})

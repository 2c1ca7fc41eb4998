/** Compares the journals of all processes of a run. */

/**
 * @typedef {object} Journal
 * @property {string} name
 * @property {number} pid
 * @property {number} sent envelopes to each peer, numbered from 0
 * @property {[from: string, n: number][]} received
 * @property {[to: number, n: number, outcome: string][]} dead
 * @property {Record<number, number>} [inFlight] by peer, when the journal ended
 * @property {string[]} handled the calls that it has served
 * @property {string[]} answered its own calls that have got an answer
 * @property {string[]} written its acknowledged writes
 * @property {string[]} problems
 */

/**
 * @param {Journal[]} journals in the order in which their processes began
 * @param {string[]} stored the values in the store
 */
export function audit(journals, stored) {
  const counts = { messages: 0, lost: 0, duplicated: 0, reordered: 0, dead: 0, unknown: 0 }
  const problems = journals.flatMap((journal) => journal.problems)
  for (const sender of journals) {
    for (const [to, inFlight] of Object.entries(sender.inFlight)) {
      const arrived = journals
        .filter(({ pid }) => pid === Number(to))
        .flatMap(({ received }) => received.filter(([from]) => from === sender.name))
        .map(([, n]) => n)
      const seen = new Set(arrived)
      const dead = sender.dead.filter(([pid]) => pid === Number(to))
      const ended = new Set([...seen, ...dead.map(([, n]) => n)])
      counts.messages += sender.sent
      counts.duplicated += arrived.length - seen.size
      counts.reordered += arrived.filter((n, at) => n < arrived[at - 1]).length
      // Only the last ones can have been in flight at a host that vanished.
      for (let n = 0; n < sender.sent - inFlight; n++) if (!ended.has(n)) counts.lost++
      for (const [, n, outcome] of dead) {
        counts[outcome === 'unknown' ? 'unknown' : 'dead']++
        if (outcome === 'unknown' || !seen.has(n)) continue
        problems.push(`envelope ${n} of ${sender.name} is "${outcome}", but ${to} has it`)
      }
    }
  }
  const all = (field) => journals.flatMap((journal) => journal[field])
  const [handled, kept] = [new Set(all('handled')), new Set(stored)]
  const wrong = {
    'envelopes are lost': counts.lost,
    'envelopes are duplicated': counts.duplicated,
    'envelopes are reordered': counts.reordered,
    'calls ran twice': all('handled').length - handled.size,
    'calls were answered by nobody': all('answered').filter((id) => !handled.has(id)).length,
    'acknowledged writes are lost': all('written').filter((id) => !kept.has(id)).length,
  }
  for (const [what, count] of Object.entries(wrong))
    if (count > 0) problems.push(`${count} ${what}`)
  return { ...counts, calls: all('answered').length, writes: all('written').length, problems }
}

// @ts-check
/** The account of every operation, kept outside the processes that suffer the faults. */

/** A process that starts or ends this close to an operation may have no part in it. */
const IN_FLIGHT_MS = 2_000

/** @typedef {'event' | 'call' | 'broadcast' | 'fetchSockets' | 'emitWithAck' | 'topic' | 'update' | 'write' | 'reading'} Kind */
/** @typedef {'lost' | 'repeated' | 'reordered' | 'incomplete' | 'failed' | 'undone' | 'stale'} Symptom */
/** @typedef {{ fromMs: number, toMs: number, isKilled: boolean }} Life */
/** @typedef {[operation: Operation, symptom: Symptom]} Finding */

/**
 * @typedef {object} Operation
 * @property {string} id
 * @property {Kind} kind
 * @property {string} sender
 * @property {number} number its place among the operations of its sender
 * @property {number} atMs
 * @property {number} [endedMs]
 * @property {any} [result]
 * @property {string} [error]
 */

/**
 * @typedef {object} Period
 * @property {string} name
 * @property {number} fromMs
 * @property {boolean} kills whether a process dies, and with it the events that were sent to it
 * @property {boolean} needsWholeAnswers
 * @property {{ fromMs: number, toMs: number }} [troubled] the fault and the recovery from it. The rest
 *   is calm: no operation may fail or end incomplete there. By default, the whole period is troubled
 * @property {{ name: string, atMs: number }} [woken] the instance that has stalled, and the end of that.
 *   Its later operations may fail only within `troubled`
 */

/** @typedef {{ name: string, operations: number, symptoms: Record<string, number> }} Row */

export class Ledger {
  /** By the name of an instance. @type {Map<string, Life>} */
  lives = new Map()
  /** Oldest first. @type {Period[]} */
  periods = []
  /** @type {Map<string, Operation>} */
  #operations = new Map()
  /** In the order of their arrival. @type {{ id: string, receiver: string }[]} */
  #deliveries = []
  /** The writes that a cache did not show when it was compared. @type {{ id: string, reader: string, atMs: number }[]} */
  #unseenWrites = []

  /** @param {Operation} operation */
  begun(operation) {
    this.#operations.set(operation.id, operation)
  }

  /** @param {Pick<Operation, 'id' | 'endedMs' | 'result' | 'error'>} outcome */
  ended(outcome) {
    Object.assign(this.#operations.get(outcome.id) ?? {}, outcome)
  }

  /** @param {string} receiver @param {string} id */
  heard(receiver, id) {
    this.#deliveries.push({ id, receiver })
  }

  /**
   * Records a comparison of an instance's cache with the database.
   *
   * @param {string} reader
   * @param {string[]} ids the writes that the database has, and the cache does not show
   * @param {number} atMs when the comparison began
   */
  compared(reader, ids, atMs) {
    for (const id of ids) this.#unseenWrites.push({ id, reader, atMs })
  }

  /** @returns {{ rows: Row[], problems: string[] }} a row for each period */
  audit() {
    const findings = [...this.#judgeDeliveries(), ...this.#judgeOutcomes(), ...this.#judgeCaches()]
    /** @type {string[]} */
    const problems = []
    const rows = this.periods.map((period, index) => {
      const toMs = this.periods[index + 1]?.fromMs ?? Infinity
      const isInside = (/** @type {Operation} */ { atMs }) => atMs >= period.fromMs && atMs < toMs
      const operations = [...this.#operations.values()].filter(isInside)
      /** @type {Record<string, number>} */
      const symptoms = {}
      /** @type {Map<string, number>} */
      const forbidden = new Map()
      for (const [operation, symptom] of findings.filter(([one]) => isInside(one))) {
        const isUnanswered = symptom === 'failed' || symptom === 'incomplete'
        const breaksCalm = isUnanswered && endsInCalm(operation, period)
        const followsStall = isUnanswered && beginsAfterWaking(operation, period)
        const phase = `${followsStall ? ' after waking' : ''}${breaksCalm ? ' in a calm phase' : ''}`
        const label = `${operation.kind} ${symptom}${phase}`
        symptoms[label] = (symptoms[label] ?? 0) + 1
        if (breaksCalm || (followsStall && !period.troubled) || isForbidden(operation.kind, symptom, period)) {
          forbidden.set(label, (forbidden.get(label) ?? 0) + 1)
        }
      }
      for (const [label, count] of forbidden) problems.push(`${period.name}: ${label} (${count})`)
      for (const kind of new Set(operations.map((one) => one.kind))) {
        const works = operations.some((one) => one.kind === kind && 'result' in one)
        if (!works) problems.push(`${period.name}: no ${kind} has succeeded`)
      }
      return { name: period.name, operations: operations.length, symptoms }
    })
    return { rows, problems }
  }

  /** @returns {Iterable<Finding>} */
  *#judgeDeliveries() {
    const arrived = new Set()
    /** @type {Map<string, number>} */
    const latest = new Map()
    for (const { id, receiver } of this.#deliveries) {
      const operation = this.#operations.get(id)
      // A killed process may not have reported its last operation.
      if (operation === undefined) continue
      const { kind, sender, number } = operation
      // An event goes to one instance, and a message to each.
      const copy = kind === 'event' ? id : `${id} ${receiver}`
      // Readings go to different maps, which have no common order.
      const path = kind === 'reading' ? copy : `${kind} ${sender} ${receiver}`
      if (arrived.has(copy)) yield [operation, 'repeated']
      else if (number < (latest.get(path) ?? 0)) yield [operation, 'reordered']
      else latest.set(path, number)
      arrived.add(copy)
    }
    for (const operation of this.#operations.values()) {
      for (const copy of this.#copiesOf(operation)) {
        if (!arrived.has(copy)) yield [operation, 'lost']
      }
    }
  }

  /** @param {Operation} operation @returns {string[]} the deliveries that it must cause */
  #copiesOf({ id, kind, sender, atMs, error }) {
    if (error !== undefined || this.#isKilledSoonAfter(sender, atMs)) return []
    if (kind === 'event') return [id]
    if (kind !== 'topic' && kind !== 'broadcast' && kind !== 'reading') return []
    return this.#runningAt(atMs).map((receiver) => `${id} ${receiver}`)
  }

  /** @returns {Iterable<Finding>} */
  *#judgeOutcomes() {
    /** Each update adds one, so a value that comes again has undone the first. @type {Map<string, Operation>} */
    const written = new Map()
    for (const operation of this.#operations.values()) {
      const { kind, atMs, result, error } = operation
      if (error !== undefined) yield [operation, 'failed']
      if (result === undefined) continue
      if (kind === 'update') {
        const earlier = written.get(`${result.key} ${result.value}`)
        if (earlier !== undefined) yield [earlier, 'undone']
        written.set(`${result.key} ${result.value}`, operation)
      } else if (kind === 'fetchSockets' || kind === 'emitWithAck') {
        if (this.#runningAt(atMs).some((name) => !result.includes(name))) yield [operation, 'incomplete']
      }
    }
  }

  /** Finds each stale entry once, however many comparisons it outlasts. @returns {Iterable<Finding>} */
  *#judgeCaches() {
    const found = new Set()
    for (const { id, reader, atMs } of this.#unseenWrites) {
      const write = this.#operations.get(id)
      // A killed process may not have reported its last write, or sent its last invalidations.
      if (write === undefined || this.#isKilledSoonAfter(write.sender, write.atMs)) continue
      const mayBeInFlight = atMs < write.atMs + IN_FLIGHT_MS
      if (mayBeInFlight || found.has(`${id} ${reader}`)) continue
      found.add(`${id} ${reader}`)
      yield [write, 'stale']
    }
  }

  /** @param {string} name @param {number} atMs @returns {boolean} */
  #isKilledSoonAfter(name, atMs) {
    const life = this.lives.get(name)
    return life !== undefined && life.isKilled && life.toMs < atMs + IN_FLIGHT_MS
  }

  /** @param {number} atMs @returns {string[]} */
  #runningAt(atMs) {
    return [...this.lives]
      .filter(([, { fromMs, toMs }]) => fromMs < atMs - IN_FLIGHT_MS && toMs > atMs + IN_FLIGHT_MS)
      .map(([name]) => name)
  }
}

/** @param {Operation} operation @param {Period} period @returns {boolean} */
function endsInCalm({ atMs, endedMs = atMs }, { troubled }) {
  return troubled !== undefined && (endedMs < troubled.fromMs || endedMs > troubled.toMs)
}

/** @param {Operation} operation @param {Period} period @returns {boolean} */
function beginsAfterWaking({ sender, atMs }, { woken }) {
  return sender === woken?.name && atMs >= woken.atMs
}

/** @param {Kind} kind @param {Symptom} symptom @param {Period} period @returns {boolean} */
function isForbidden(kind, symptom, { kills, needsWholeAnswers }) {
  if (symptom === 'lost') return kind !== 'event' || !kills
  if (symptom === 'reordered') return kind !== 'event'
  if (symptom === 'incomplete') return needsWholeAnswers
  return symptom !== 'failed'
}

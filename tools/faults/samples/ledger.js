// @ts-check
/** The account of what the clients of a sample have heard, and the verdict on it. */

/** A killed or paused instance may not have sent what it has accepted in this time. */
const UNSENT_MS = 1_000
/** How long an event may take on a busy machine, from its acceptance or from the end of a pause. */
const LATE_MS = 5_000
/** How long after it is ready, or its instance has woken, a stream may get its replay. */
const REPLAY_MS = 2_000
/** A killed instance is lost after 5 s, and only then is the gap known. */
const NOTICE_MS = 10_000
/** The longest wait of the samples' own pages. A browser that was sent no `retry` waits 3 s. */
const DEPLOY_RETRY_MS_MAX = 1_000
/** How long SIGSTOP may take. */
const STOP_MS = 100
/** A client that has no stream for this long has given up. */
const BLIND_MS_MAX = 15_000

/**
 * @typedef {object} Life an instance, or the worker
 * @property {string} name
 * @property {number} endMs when it got SIGTERM or SIGKILL; Infinity while it runs
 * @property {boolean} isKilled
 * @property {{ fromMs: number, toMs: number }} [pause]
 */

/**
 * @typedef {object} Posting
 * @property {number} id
 * @property {number} key the event sets this key to its id. The database has that value from `sentMs` on
 * @property {Life} sender
 * @property {number} sentMs
 * @property {number} acceptedMs Infinity unless it was accepted
 */

/**
 * @typedef {object} Stream one connection of a client
 * @property {Life} instance
 * @property {number} readyMs
 * @property {number} closedMs Infinity unless the server or the proxy has closed it
 * @property {number} [abandonedMs] when its own page closed it, because its instance was paused
 * @property {number} [retryMs] how long a light client then waits to reconnect
 * @property {number[]} heard
 * @property {number[]} gapsMs
 */

/**
 * @typedef {object} Promises what a sample promises to a client that has lost an event
 * @property {boolean} [tellsGaps] a `gap` or an `open` follows, so a page that reloads then has the right values
 * @property {number} [retains] its next stream begins with this many events
 */

/** @typedef {'refused' | 'disconnected' | 'blind' | 'repeated' | 'lost' | 'untold' | 'not replayed' | 'stale'} Symptom */
/** @typedef {{ symptom: Symptom, atMs: number, detail: string }} Finding */

/** The record of one light client, or of one tab. */
export class Client {
  /** Oldest first. @type {Stream[]} */
  streams = []
  leftMs = Infinity
  /** Its page reloads all values at `open` and `gap`, and then applies each event that it hears. */
  page = { loadedMs: 0, heardSince: /** @type {number[]} */ ([]) }

  /** @param {'client' | 'tab'} kind @param {number} [cameMs] when it first asks for a stream */
  constructor(kind, cameMs = Date.now()) {
    this.kind = kind
    this.cameMs = cameMs
  }

  /** @param {Life} instance @param {number} atMs */
  opened(instance, atMs) {
    this.streams.push({ instance, readyMs: atMs, closedMs: Infinity, heard: [], gapsMs: [] })
    this.page = { loadedMs: atMs, heardSince: [] }
  }

  /** @param {number} id */
  heard(id) {
    this.streams.at(-1)?.heard.push(id)
    this.page.heardSince.push(id)
  }

  /** @param {number} atMs */
  toldOfGap(atMs) {
    this.streams.at(-1)?.gapsMs.push(atMs)
    this.page = { loadedMs: atMs, heardSince: [] }
  }

  /** @param {number} closedMs @param {number} [retryMs] */
  closed(closedMs, retryMs) {
    const stream = this.streams.at(-1)
    if (stream?.closedMs !== Infinity || closedMs >= this.leftMs) return
    Object.assign(stream, { closedMs, retryMs })
  }

  /** Notes that its page has closed the stream. Only a pause excuses that. @param {number} atMs */
  abandoned(atMs) {
    const stream = this.streams.at(-1)
    const pause = stream?.instance.pause
    if (stream && pause && pause.fromMs < atMs && atMs < pause.toMs + LATE_MS)
      stream.abandonedMs ??= atMs
  }

  /** Returns how long it had no stream after one was closed. @param {Stream} stream */
  blindMsAfter(stream) {
    const next = this.streams[this.streams.indexOf(stream) + 1]
    return (next?.readyMs ?? this.leftMs) - stream.closedMs
  }

  /** Returns the time until which a stream should have lasted. @param {Stream} stream */
  endOf({ instance, abandonedMs = Infinity }) {
    return Math.min(this.leftMs, instance.endMs, abandonedMs)
  }
}

export class Ledger {
  /** In the order in which they were sent. @type {Posting[]} */
  postings = []
  /** @type {Client[]} */
  clients = []
  /** Oldest first. @type {{ name: string, fromMs: number }[]} */
  periods = []
  #promises
  /** @type {Finding[]} */
  #staleValues = []
  #comparedValues = 0

  /** @param {Promises} promises */
  constructor(promises) {
    this.#promises = promises
  }

  /**
   * Compares the values of each page that has a stream with the database, if the sample tells of gaps.
   * Call it after each fault, because the next one may make the pages reload.
   *
   * @param {number} atMs the present time
   */
  compareValues(atMs) {
    if (!this.#promises.tellsGaps) return
    const latest = [...this.#databaseAt(atMs).values()]
    const due = latest.filter(({ acceptedMs }) => acceptedMs + LATE_MS < atMs)
    for (const { kind, streams, leftMs, page } of this.clients) {
      const stream = streams.at(-1)
      if (leftMs <= atMs || stream?.closedMs !== Infinity) continue
      const shown = this.#databaseAt(page.loadedMs)
      for (const id of page.heardSince) {
        const posting = this.postings[id]
        if (posting !== undefined) shown.set(posting.key, posting)
      }
      this.#comparedValues += due.length
      for (const { key, id } of due.filter((one) => shown.get(one.key) !== one)) {
        const detail = `${shown.get(key)?.id ?? 'nothing'} instead of ${id} at a ${kind} of ${stream.instance.name}`
        this.#staleValues.push({ symptom: 'stale', atMs, detail })
      }
    }
  }

  /** Call it after all clients have left. */
  audit() {
    const findings = this.clients.flatMap((client) => [
      ...this.#judgeStreams(client),
      ...this.#judgeRepeats(client),
      ...this.#judgeMissing(client),
    ])
    findings.push(...this.#judgePostings(), ...this.#judgeFirstStreams())
    for (const finding of this.#staleValues) findings.push(finding)
    /** @param {Symptom[]} symptoms */
    const count = (...symptoms) => findings.filter((one) => symptoms.includes(one.symptom)).length
    const streams = this.clients.flatMap((client) => client.streams)
    const tabs = this.clients.filter(({ kind }) => kind === 'tab')
    return {
      problems: [...this.#idlePeriods(), ...this.#summarize(findings)],
      messages: this.postings.filter(({ acceptedMs }) => acceptedMs < Infinity).length,
      lost: count('lost', 'untold', 'not replayed'),
      duplicated: count('repeated'),
      disconnected: count('disconnected'),
      stale: count('stale'),
      comparedValues: this.#comparedValues,
      streams: streams.length,
      heard: streams.reduce((sum, { heard }) => sum + heard.length, 0),
      gaps: streams.reduce((sum, { gapsMs }) => sum + gapsMs.length, 0),
      missingInTabs: tabs.map((tab) => this.#missing(tab).length),
      blindMsInDeploy: tabs.flatMap((tab) =>
        tab.streams
          .filter(({ instance, closedMs }) => closedMs < Infinity && !instance.isKilled)
          .map((stream) => tab.blindMsAfter(stream)),
      ),
    }
  }

  /** Returns the latest posting of each key at a time. @param {number} atMs */
  #databaseAt(atMs) {
    const written = this.postings.filter(({ sentMs }) => sentMs <= atMs)
    return new Map(written.map((posting) => [posting.key, posting]))
  }

  /** A period in which nothing has arrived proves nothing. @returns {string[]} */
  #idlePeriods() {
    const heard = new Set(
      this.clients.flatMap(({ streams }) => streams.flatMap((one) => one.heard)),
    )
    const arrived = this.postings.filter(({ id }) => heard.has(id))
    const active = new Set(arrived.map(({ sentMs }) => this.#periodAt(sentMs)))
    const idle = this.periods.filter(({ name }) => !active.has(name))
    return idle.map(({ name }) => `${name}: no event has arrived`)
  }

  /** @param {Finding[]} findings @returns {string[]} a line for each symptom of each period */
  #summarize(findings) {
    /** @type {Map<string, { count: number, detail: string }>} */
    const groups = new Map()
    for (const { symptom, atMs, detail } of findings) {
      const label = `${this.#periodAt(atMs)}: ${symptom}`
      const group = groups.get(label) ?? { count: 0, detail }
      group.count++
      groups.set(label, group)
    }
    return [...groups].map(([label, { count, detail }]) => `${label} (${count}), such as ${detail}`)
  }

  /** @param {number} atMs */
  #periodAt(atMs) {
    return this.periods.findLast(({ fromMs }) => fromMs <= atMs)?.name ?? 'start'
  }

  /** @returns {Iterable<Finding>} */
  *#judgePostings() {
    for (const { id, sender, sentMs: atMs, acceptedMs } of this.postings) {
      if (acceptedMs === Infinity && atMs + LATE_MS < sender.endMs)
        yield { symptom: 'refused', atMs, detail: `${id} by ${sender.name}` }
    }
  }

  /** The proxy may send a client to the paused instance, where it waits. @returns {Iterable<Finding>} */
  *#judgeFirstStreams() {
    const streams = this.clients.flatMap((client) => client.streams)
    const wokenMs = streams.find(({ instance }) => instance.pause)?.instance.pause?.toMs ?? 0
    for (const { kind, cameMs: atMs, streams: own, leftMs } of this.clients) {
      if ((own[0]?.readyMs ?? leftMs) > Math.max(atMs, wokenMs) + BLIND_MS_MAX)
        yield { symptom: 'blind', atMs, detail: `a ${kind} that waits for its first stream` }
    }
  }

  /** @param {Client} client @returns {Iterable<Finding>} */
  *#judgeStreams(client) {
    for (const [index, stream] of client.streams.entries()) {
      const { instance, closedMs: atMs, retryMs = 0 } = stream
      const detail = `a ${client.kind} of ${instance.name}`
      if (atMs === Infinity) {
        // A page may replace a stream by itself, without an error.
        const replacedMs = client.streams[index + 1]?.readyMs ?? Infinity
        const wokenMs = instance.pause?.toMs ?? 0
        const fromMs = Math.min(instance.endMs, Math.max(stream.abandonedMs ?? Infinity, wokenMs))
        if (fromMs + BLIND_MS_MAX < Math.min(replacedMs, client.leftMs))
          yield { symptom: 'blind', atMs: fromMs, detail: `${detail}, which hangs` }
      } else if (atMs < instance.endMs) {
        yield { symptom: 'disconnected', atMs, detail }
      } else if (!instance.isKilled && retryMs > DEPLOY_RETRY_MS_MAX) {
        yield { symptom: 'blind', atMs, detail: `${detail}, which waits ${retryMs} ms` }
      } else if (client.blindMsAfter(stream) > BLIND_MS_MAX) {
        yield { symptom: 'blind', atMs, detail: `${detail}, which does not come back` }
      }
    }
  }

  /** @param {Client} client @returns {Iterable<Finding>} */
  *#judgeRepeats({ kind, streams }) {
    // A replay repeats events. A tab reports what its page shows, which must drop those.
    const remembers = kind === 'tab' && this.#promises.retains !== undefined
    const seen = new Set()
    for (const { instance, readyMs, heard } of streams) {
      if (!remembers) seen.clear()
      for (const id of heard) {
        if (seen.has(id)) {
          const atMs = Math.max(readyMs, this.postings[id]?.sentMs ?? 0)
          yield { symptom: 'repeated', atMs, detail: `${id} at a ${kind} of ${instance.name}` }
        }
        seen.add(id)
      }
    }
  }

  /** Returns the accepted events that a client lacks, from its first stream until it left. @param {Client} client */
  #missing({ streams, leftMs }) {
    const heard = new Set(streams.flatMap((stream) => stream.heard))
    const fromMs = streams[0]?.readyMs ?? Infinity
    return this.postings.filter(
      ({ id, sentMs, acceptedMs }) => sentMs > fromMs && acceptedMs < leftMs && !heard.has(id),
    )
  }

  /** @param {Client} client @returns {Iterable<Finding>} */
  *#judgeMissing(client) {
    for (const posting of this.#missing(client)) {
      const { id, sender, sentMs } = posting
      const stream = /** @type {Stream} */ (client.streams.findLast((one) => one.readyMs < sentMs))
      const symptom = this.#symptomOf(posting, client, stream)
      const detail = `${id} from ${sender.name} at a ${client.kind} of ${stream.instance.name}`
      if (symptom !== undefined) yield { symptom, atMs: sentMs, detail }
    }
  }

  /**
   * @param {Posting} posting
   * @param {Client} client
   * @param {Stream} stream its latest when the event was sent
   * @returns {Symptom | undefined} undefined if the client may lack the event
   */
  #symptomOf(posting, client, stream) {
    const { sender, acceptedMs } = posting
    const { tellsGaps, retains } = this.#promises
    const mayBeUnsent = sender.isKilled && sender.endMs < acceptedMs + UNSENT_MS
    // Nothing of a retained topic is kept for a lost peer: a woken instance fetches what is left.
    const wokenMs = Math.max(...[sender, stream.instance].map((one) => wokenMsOf(one, posting)))
    const isHeldUp =
      wokenMsOf(stream.instance, posting) > 0 || wokenMsOf(sender, posting, UNSENT_MS) > 0
    const hasExpired = isHeldUp && !this.#isRetained(posting, wokenMs)
    if (!mayBeUnsent && !hasExpired && this.#isOverdue(posting, client, stream)) return 'lost'
    if (tellsGaps && !wasTold(posting, client, Math.max(acceptedMs, wokenMs))) return 'untold'
    if (retains === undefined || mayBeUnsent) return undefined
    const isReplayedBy = (/** @type {Stream} */ later) =>
      later.readyMs >= posting.sentMs &&
      this.#isRetained(posting, later.readyMs) &&
      this.#isOverdue(posting, client, later)
    return client.streams.some(isReplayedBy) ? 'not replayed' : undefined
  }

  /**
   * Returns whether a stream has had a later event of the same sender, or has waited for too long.
   *
   * @param {Posting} posting @param {Client} client @param {Stream} stream
   */
  #isOverdue(posting, client, stream) {
    const { sender, acceptedMs } = posting
    const wakings = [sender, stream.instance].map((one) => wokenMsOf(one, posting))
    if (Math.max(acceptedMs, stream.readyMs, ...wakings) + LATE_MS < client.endOf(stream))
      return true
    return stream.heard.some((id) => {
      const other = this.postings[id]
      return other?.sender === sender && other.sentMs > acceptedMs
    })
  }

  /**
   * Returns whether an event is sure to be in a replay that is asked for at a time. True on a plain topic.
   *
   * @param {Posting} posting @param {number} atMs
   */
  #isRetained({ sender: { pause }, sentMs }, atMs) {
    // What is posted to a paused instance is published when that wakes.
    const isLate = pause !== undefined && pause.fromMs + STOP_MS < sentMs
    const publishedMs = isLate ? Math.max(sentMs, pause.toMs - STOP_MS) : sentMs
    const rivals = this.postings.filter(
      (other) => other.acceptedMs >= publishedMs && other.sentMs < atMs + REPLAY_MS,
    )
    return rivals.length <= (this.#promises.retains ?? Infinity)
  }
}

/**
 * Returns the end of a pause that may have held an event up, or 0.
 *
 * @param {Life} instance @param {Posting} posting @param {number} [takesMs] from its acceptance
 */
function wokenMsOf({ pause }, { sentMs, acceptedMs }, takesMs = LATE_MS) {
  const overlaps = pause !== undefined && pause.fromMs < acceptedMs + takesMs && sentMs < pause.toMs
  return overlaps ? pause.toMs : 0
}

/**
 * Returns whether a `gap` or an `open` has followed a missed event soon, or the client has left.
 *
 * @param {Posting} posting @param {Client} client @param {number} fromMs when it could have arrived
 */
function wasTold({ sentMs }, { streams, leftMs }, fromMs) {
  const notices = [...streams.flatMap(({ readyMs, gapsMs }) => [readyMs, ...gapsMs]), leftMs]
  return notices.some((atMs) => atMs >= sentMs && atMs <= fromMs + NOTICE_MS)
}

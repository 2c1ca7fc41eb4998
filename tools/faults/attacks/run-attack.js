/**
 * One attack: a node under attack, an honest peer of it, and the attacker. First nothing happens
 * (`base`), then the same attacker hits a bare ROUTER of another process (`control`), and then the
 * node (`attack`).
 */
import { Child, withDescriptors } from '../../harness/child.js'
import { formatKey } from '../../../dist/keys/key-text.js'
import { freePort } from '../../harness/ports.js'
import { generateKeyPair } from '../../../dist/keys/x25519.js'
import { openProxy } from '../common/proxy.js'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'

const PIDS = { victim: 1, honest: 2, attacker: 3 }
/** As the generated frames say. */
const CLUSTER = 'fuzz'
/** Keeps the attacker's own work out of the delays. On a busy host it starves the attacker. */
const NICE = ['nice', '-n', '19']
const BASE_SECONDS_MAX = 1
/** The delays of the attack are those of periods of this length, too. */
const CONTROL_SECONDS_MAX = 5
const TALK_BYTES = 20_000
/** How long the attacker has to notice that its time is over. */
const GRACE_MS = 4_000
/** How long the honest peer has to settle all, more than `ttlMs`. */
const SETTLE_MS = 35_000
/** Documented: `closeTimeoutMs`, and what the process takes to end. */
const CLOSE_MS_MAX = 6_500
const RECORDED_BYTES = 4_096
const CUT_MS = 500
/** The honest peer starts again when the attack has had its effect. */
const RESTART_AFTER_MS = 1_000

/**
 * Runs an attack.
 *
 * @param as `outsider` or `member` with keys, or `anyone` without
 * @returns a row of the table
 */
export async function runAttack(attack, as, settings) {
  const run = new AttackRun(attack, as, settings)
  try {
    return await run.result()
  } finally {
    await run.end()
  }
}

class AttackRun {
  #attack
  #as
  #seconds
  #tries
  #hasControl
  #priority
  #hardened
  #keys
  #token = randomBytes(8).toString('hex')
  #children = []
  /** Between the honest peer and the victim, where the attack needs it. */
  #proxy
  /** The first bytes of the honest peer. */
  #recorded = Buffer.alloc(0)
  #crash
  #honestPort = 0

  constructor(attack, as, { seconds, tries, hasControl, hardened }) {
    this.#hardened = hardened
    // Of a victim that closes, only its end is judged.
    this.#hasControl = hasControl && attack.ends === undefined
    this.#priority = hasControl ? NICE : []
    this.#tries = tries
    this.#attack = attack
    this.#as = as
    this.#seconds = Math.min(seconds, attack.secondsMax ?? Infinity)
    if (as !== 'anyone') {
      const pairs = Object.keys(PIDS).map((name) => [name, generateKeyPair()])
      this.#keys = Object.fromEntries(pairs)
    }
  }

  async result() {
    const { descriptors, heapMb, ends, restarts } = this.#attack
    const [listenPort, controlPort] = [await freePort(), await freePort()]
    const settings = { ...this.#nodeSettings('victim', listenPort), hardened: this.#hardened }
    const victim = await this.#start('victim', settings, [
      ...withHeap(heapMb),
      ...withLimit(descriptors),
    ])
    const honest = await this.#startHonest(victim.hello.port)
    await victim.ask('peers', { honestPort: this.#honestPort })
    await honest.ask('connect')
    await honest.ask('phase', { name: 'base' })
    await sleep(1_000 * Math.min(BASE_SECONDS_MAX, this.#seconds / 2))

    let control
    if (this.#hasControl) {
      await victim.ask('begin')
      await honest.ask('phase', { name: 'control' })
      await this.#control(controlPort)
      control = await victim.ask('report')
    }

    const attacker = await this.#startAttacker(false, victim.hello.port, listenPort)
    const rssMb = await victim.ask('begin')
    await honest.ask('phase', { name: 'attack' })
    await victim.ask('talk')
    const over = this.#attackFor(attacker, this.#seconds, victim.ended)
    if (this.#attack.cuts) await this.#cutLine(over)
    if (restarts) return this.#restartRow(await this.#restartHonest(honest, victim), await over)
    const ended = ends === undefined ? undefined : await this.#endVictim(victim, ends)
    const done = await over
    if (ended !== undefined) return this.#closedRow(ended, done)
    const settled = await honest.ask('stop', { timeoutMs: this.#crash ? 0 : SETTLE_MS })
    const report = this.#crash ? undefined : await victim.ask('report').catch(() => undefined)
    const taken = report && (await victim.ask('taken').catch(() => undefined))
    return this.#row({ control, report, rssMb, settled, taken: taken ?? [], done })
  }

  #row({ control, report, rssMb, settled, taken, done }) {
    const { sent, receipts, codes, p99 } = settled
    const known = new Set(taken)
    const confirmed = receipts.filter((sequence) => known.has(sequence)).length
    const crashed = this.#crash !== undefined
    return {
      ...this.#head(done),
      crashed,
      ...(crashed ? { crash: this.#crash } : {}),
      sent,
      receipts: receipts.length,
      lost: crashed ? 0 : sent - confirmed,
      falseReceipts: crashed ? 0 : receipts.length - confirmed,
      duplicates: report?.duplicates ?? 0,
      accepted: this.#accepted(report?.forged ?? {}) + (this.#keys ? (done.admitted ?? 0) : 0),
      growthMb: report && Math.round(report.rssPeakMb - rssMb),
      loopDelayMs: report && rounded(report.loopDelayMs),
      loopDelayMedianMs: report && rounded(report.loopDelayMedianMs),
      loopDelayControlMs: rounded(control?.loopDelayMs),
      p99BaseMs: rounded(p99.base),
      p99AttackMs: rounded(p99.attack),
      p99ControlMs: rounded(p99.control),
      prototypesChanged: report?.prototypesChanged ?? false,
      codes,
      events: report?.events ?? {},
    }
  }

  #head(done) {
    const { name, letter, finding, abortsLibzmq } = this.#attack
    const hasDecision = abortsLibzmq !== undefined && this.#as !== 'outsider' && !this.#hardened
    return {
      attack: name,
      letter,
      as: this.#as,
      seconds: this.#seconds,
      ...(finding === undefined ? {} : { finding }),
      ...(hasDecision ? { documented: abortsLibzmq } : {}),
      did: done,
    }
  }

  /** A victim that closes loses nothing by it; it must end in time, and as it should. */
  #closedRow({ code, signal, ms }, done) {
    const crashed = code !== 0 || ms > CLOSE_MS_MAX
    const how = `ended with ${signal ?? code} after ${ms} ms`
    return {
      ...this.#head(done),
      crashed,
      ...(crashed ? { crash: how } : {}),
      ...{ lost: 0, falseReceipts: 0, duplicates: 0, accepted: 0, closedMs: ms },
      prototypesChanged: false,
    }
  }

  /** @param connectedMs undefined where the peer was not connected before the end of the attack */
  #restartRow(connectedMs, done) {
    const crashed = this.#crash !== undefined
    const result = connectedMs === undefined ? 'is not connected' : `waits for ${connectedMs} ms`
    return {
      ...this.#head(done),
      crashed,
      ...(crashed ? { crash: this.#crash } : {}),
      ...{ lost: 0, falseReceipts: 0, duplicates: 0, accepted: 0 },
      connectedMs,
      note: `a peer that starts ${result}`,
      prototypesChanged: false,
    }
  }

  /** @returns how long its new process takes to connect; undefined if the attack ends before */
  async #restartHonest(honest, victim) {
    const endMs = performance.now() + this.#seconds * 1_000
    await sleep(RESTART_AFTER_MS)
    await honest.close()
    const next = await this.#startHonest(victim.hello.port)
    const startMs = performance.now()
    const connected = next.ask('connect', { timeoutMs: Math.max(1, endMs - startMs) })
    return connected.then(
      () => Math.round(performance.now() - startMs),
      () => undefined,
    )
  }

  /** What a member says under its own pid is accepted; under every other pid it is a spoof. */
  #accepted(forged) {
    const pids = Object.keys(forged).map(Number)
    const isOwn = (pid) => this.#as !== 'outsider' && pid === PIDS.attacker
    return pids.filter((pid) => !isOwn(pid)).reduce((sum, pid) => sum + forged[pid], 0)
  }

  async #endVictim(victim, how) {
    await sleep((this.#seconds * 1_000) / 2)
    const startMs = performance.now()
    const ended = await (how === 'close' ? victim.close() : victim.kill(how))
    return { ...ended, ms: Math.round(performance.now() - startMs) }
  }

  async #control(listenPort) {
    const { talks } = this.#attack
    const keys = this.#keys && {
      secretKey: formatKey(this.#keys.victim.secretKey),
      publicKey: formatKey(this.#keys.victim.publicKey),
      attackerKey: formatKey(this.#keys.attacker.publicKey),
      admitted: [this.#keys.attacker.publicKey, this.#keys.honest.publicKey].map(hex),
    }
    const settings = { keys, attackerPort: listenPort, talks, talkBytes: TALK_BYTES }
    // Some attacks end it: that is not what is checked.
    const router = await this.#child('bare ROUTER', 'bare-router', settings, { mayEnd: true })
    const attacker = await this.#startAttacker(true, router.hello.port, listenPort)
    await this.#attackFor(attacker, Math.min(CONTROL_SECONDS_MAX, this.#seconds), router.ended)
    await router.kill()
  }

  /** @param victimEnded when there is nothing left to attack */
  async #attackFor(attacker, seconds, victimEnded) {
    const late = sleep(seconds * 1_000 + GRACE_MS, undefined, { ref: false })
    const ended = victimEnded.then(() => undefined)
    const over = attacker.ask('start', { seconds, tries: this.#tries })
    const report = async () => (await attacker.ask('report').catch(() => undefined)) ?? {}
    const done =
      (await Promise.race([over.catch(() => undefined), late, ended])) ??
      (await Promise.race([report(), sleep(1_000, {}, { ref: false })]))
    await attacker.kill()
    return done
  }

  #startAttacker(isControl, port, listenPort) {
    const keys = this.#keys
    return this.#child(
      'attacker',
      'attacker',
      {
        attack: this.#attack.name,
        ...{ isControl, port, listenPort, pids: PIDS, cluster: CLUSTER },
        isKeyed: keys !== undefined,
        secretKey: this.#as === 'member' ? hex(keys.attacker.secretKey) : undefined,
        serverKey: keys && formatKey(keys.victim.publicKey),
        serverKeyHex: keys && hex(keys.victim.publicKey),
        honestKeyHex: keys && hex(keys.honest.publicKey),
        recorded: this.#recorded.toString('hex'),
      },
      { through: this.#priority, mayEnd: true },
    )
  }

  async #startHonest(victimPort) {
    let port = victimPort
    if (this.#attack.records || this.#attack.cuts) {
      this.#proxy = await openProxy(victimPort)
      this.#proxy.tap = (chunk, direction) => this.#record(chunk, direction)
      port = this.#proxy.port
    }
    const settings = { ...this.#nodeSettings('honest'), victimPort: port }
    const honest = await this.#start('honest', settings)
    this.#honestPort = honest.hello.port
    return honest
  }

  #record(chunk, direction) {
    if (direction === 'forward' && this.#recorded.length < RECORDED_BYTES) {
      this.#recorded = Buffer.concat([this.#recorded, chunk])
    }
  }

  /** Cuts the line of the honest peer for half of the time. */
  async #cutLine(over) {
    const ended = over.then(() => true)
    do await this.#proxy.outage(CUT_MS)
    while ((await Promise.race([ended, sleep(CUT_MS)])) !== true)
  }

  #start(name, settings, through = []) {
    return this.#child(name, name, settings, {
      through,
      onEnd: (error) => (this.#crash ??= error.message),
    })
  }

  #nodeSettings(name, attackerPort) {
    const keys = this.#keys
    const publicKeys =
      keys &&
      Object.fromEntries(
        Object.entries(keys).map(([who, { publicKey }]) => [who, formatKey(publicKey)]),
      )
    const secretKey = keys && formatKey(keys[name].secretKey)
    const { talks, admits } = this.#attack
    const identity = { cluster: CLUSTER, pids: PIDS, publicKeys, secretKey, token: this.#token }
    return { ...identity, attackerPort, talks, admits, periodMs: CONTROL_SECONDS_MAX * 1_000 }
  }

  async #child(name, file, settings, { through, onEnd = () => undefined }) {
    const options = { settings, through, onUnexpectedEnd: onEnd }
    const child = new Child(name, new URL(`${file}.js`, import.meta.url), options)
    this.#children.push(child)
    return Object.assign(child, { hello: await child.hello })
  }

  async end() {
    await Promise.all([this.#proxy?.close(), ...this.#children.map((child) => child.kill())])
  }
}

function withLimit(descriptors) {
  return descriptors === undefined ? [] : withDescriptors(descriptors)
}

function withHeap(heapMb) {
  return heapMb === undefined ? [] : ['env', `NODE_OPTIONS=--max-old-space-size=${heapMb}`]
}

function hex(bytes) {
  return Buffer.from(bytes).toString('hex')
}

function rounded(ms) {
  return ms === undefined ? undefined : Math.round(ms * 10) / 10
}

/**
 * The maps of `retainedMapScenario` on instances of `joinCluster`. Each new instance has a new host
 * and pid, and DNS lags. All write a default where they are sure that a flag does not exist.
 */
import * as t from 'io-ts'
import { NEVER, type Observable } from 'rxjs'
import { defineTopic, publishOne, retainedMap } from '../../../src/index.ts'
import { findFlow } from '../../../src/services/flow/flow.ts'
import { violationsOf } from '../../../src/services/flow/retained/retained-topics.ts'
import type { Scenario } from '../../../src/testing.ts'
import type { SimWorld } from '../../../src/testing/simulation/sim-world.ts'
import { Deployment, type Replica } from '../../discovery/joining/deployment.ts'
import { checkAgreement, memberOf, retainedMapScenario } from './retained-scenario.ts'

const Flags = defineTopic({ name: 'flags', value: t.string, retain: 1 })
const FAULTS_FROM_MS = 3_000
const HEALED_MS = 60_000
/** Longer than a silent join, the grace period and the lag of DNS. */
const RECOVERY_MS = 70_000
const STEPS = ['close', 'close', 'kill', 'vanish', 'start', 'pause', 'split', 'split', 'heal']
/** The world's own node does nothing. The steps are its commands, so that a failure shrinks. */
const IDLE_PID = 1

/** Hosts come and go, and each is on one of two sides. */
class Fleet {
  problem: string | undefined
  readonly deployment: Deployment
  readonly flags = new Map<Replica, ReturnType<typeof retainedMap>>()
  readonly #world: SimWorld
  /** The hosts that have not vanished, and whether each is behind the partition. */
  readonly #isAfar = new Map<number, boolean>()
  #hosts = IDLE_PID
  #isSplit = false

  constructor(world: SimWorld) {
    this.#world = world
    this.deployment = new Deployment(world)
  }

  get joined(): Replica[] {
    return [...this.deployment.replicas].filter((one) => this.flags.has(one))
  }

  /** @param dice decides the details of a step */
  step(name: string, dice: number): void {
    const { deployment, joined } = this
    const one = joined[dice % joined.length]
    if (name === 'split') for (const host of this.#isAfar.keys()) this.#isAfar.set(host, ((dice >> host % 8) & 1) === 1)
    if (name === 'split' || name === 'heal') this.#isSplit = name === 'split'
    else if (name === 'start') this.start(dice)
    else if (one === undefined || one.process.paused) return
    else if (name === 'pause') {
      one.process.pause()
      this.#world.at(Math.min(HEALED_MS, this.#world.nowMs + (dice % 60_000)), () => one.process.resume())
    } else if (joined.some((other) => other !== one && this.flags.get(other)?.values.get('flag') === 'off')) {
      deployment.replicas.delete(one)
      memberOf(one.node, () => {}).state.isStopped = true
      if (name === 'vanish') this.#isAfar.delete(one.host)
      this.#connect()
      if (name === 'close') one.process.runAs(() => void one.node.close())
      else deployment.kill(one)
      this.#world.at(this.#world.nowMs + (dice % 20_000), () => (deployment.listed = deployment.listed.filter((host) => host !== one.host)))
      this.start(dice)
    }
    this.#connect()
  }

  start(dice: number): void {
    const host = ++this.#hosts
    this.#isAfar.set(host, dice % 2 === 1)
    this.#connect()
    this.deployment.listed = [...this.deployment.listed, host]
    this.deployment.start(host, { isPod: true, minPeers: dice % 3 === 0 ? 0 : undefined, main: (_, replica) => this.#run(replica) })
  }

  #run(replica: Replica): void {
    const { node, local, host } = replica
    const fail = (error: Error) => (this.problem ??= `host ${host}: ${error.message}`)
    const flags = retainedMap(node, Flags)
    this.flags.set(replica, flags)
    if (host === IDLE_PID + 1) publishOne(node, Flags, 'flag', 'off')
    flags.subscribe(({ values, complete, unreached }) => {
      if (complete && unreached.length === 0 && !values.has('flag')) fail(new Error('it would write a default'))
    })
    ;(retainedMapScenario.protocol!(node, local, NEVER) as Observable<never>).subscribe({ error: fail })
    if (this.#world.nowMs >= HEALED_MS) memberOf(node, () => {}).state.isStopped = true
  }

  #connect(): void {
    const hosts = [...this.#isAfar.keys()]
    const side = (isAfar: boolean) => hosts.filter((host) => (this.#isSplit && this.#isAfar.get(host)) === isAfar)
    this.deployment.partition(side(false), side(true))
  }
}

export const retainedInstancesScenario: Scenario = {
  peers: 1,
  untilMs: HEALED_MS + RECOVERY_MS,
  faults: false,
  commands: (random) =>
    Array.from({ length: 10 }, () => ({
      atMs: FAULTS_FROM_MS + Math.floor(random() * (HEALED_MS - FAULTS_FROM_MS - 1_000)),
      pid: IDLE_PID,
      name: STEPS[Math.floor(random() * STEPS.length)] as string,
      args: Math.floor(random() * 2 ** 30),
    })),
  protocol: (_node, _local, commands) => commands,
  checks: (world, plan) => {
    const fleet = new Fleet(world as unknown as SimWorld)
    for (const atMs of [0, 1_000, 1_500]) world.at(atMs, () => fleet.start(2))
    for (const { atMs, name, args } of plan.commands) world.at(atMs, () => fleet.step(name, args as number))
    world.at(HEALED_MS, () => fleet.step('heal', 0))
    world.always('the instances keep their rules', () => fleet.problem ?? fleet.joined.flatMap(({ node }) => violationsOf(findFlow(node)!))[0] ?? true)
    const members = () => fleet.joined.map(({ node, process }) => memberOf(node, (work) => process.runAs(() => work(node))))
    checkAgreement(world, members, HEALED_MS, RECOVERY_MS)
    world.at(HEALED_MS + RECOVERY_MS - 1_000, () =>
      world.always('all have the flag', () => fleet.joined.every((one) => fleet.flags.get(one)?.values.get('flag') === 'off')),
    )
  },
}

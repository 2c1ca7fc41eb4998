/** The options of `chaos`: how many faults, of which kinds, and when. */
import {
  A_BOOLEAN,
  type Rule,
  checkOptions,
  integerFrom,
  numberFrom,
} from '../../../common/model/check-arguments.ts'
import type { Conditions } from '../../simulation/faults/fault.ts'
import type { OptionalFields } from '../../../common/base/defined.ts'
import { checkLimitsAndConditions } from '../../simulation/check-options.ts'

/** The default of `everyMs`. */
export const DEFAULT_EVERY_MS = 2_000

/** The kinds of faults that `chaos` generates by default. Every protocol has to cope with them. */
export const DEFAULT_KINDS = [
  'loss',
  'duplication',
  'reordering',
  'delay',
  'partition',
  'cut',
  'one-way',
  'reset',
  'pause',
  'crash',
  'blackout',
  'power-off',
] as const

/** The kinds of faults for protocols that use `local.disk`. */
export const DISK_KINDS = [
  'power-off',
  'disk-slow',
  'disk-stall',
  'disk-full',
  'disk-fail',
  'disk-flip',
  'disk-wipe',
  'disk-rewind',
] as const

/** Every kind of fault that `chaos` generates. */
export const CHAOS_KINDS = [
  ...DEFAULT_KINDS,
  'skew',
  ...DISK_KINDS,
  'disk-small',
  'late-start',
] as const

/**
 * A kind of fault. A `partition` separates two groups of nodes. A `cut` separates two nodes that
 * the others can still reach, and `one-way` blocks one direction between two nodes. A `blackout`
 * crashes several nodes at the same time. A `power-off` hits one, several or all nodes. A
 * `late-start` starts the nodes one after another, before any other fault.
 */
export type ChaosKind = (typeof CHAOS_KINDS)[number]

/** Options that control how many faults are generated, which kinds, and when. */
export interface ChaosOptions {
  /** The number of nodes. Their pids are 1, 2, and so on. */
  readonly peers: number
  /** The time by which every fault has ended, in milliseconds from the start. */
  readonly untilMs: number
  /**
   * The kinds of faults to generate. The default is `DEFAULT_KINDS`, which excludes the
   * `DISK_KINDS` other than `power-off`, `late-start` and `skew` (few protocols tolerate skew). `disk-flip`, `disk-wipe` and
   * `disk-rewind` hit fewer than half of the disks. `disk-small`, which is in neither list, limits
   * a disk to between 64 KiB and 1 MiB.
   */
  readonly kinds?: readonly ChaosKind[] | undefined
  /**
   * Mean time between the starts of two faults, in milliseconds. Default: 2,000, and in some
   * seeds of `explore` at most a tenth of the run.
   */
  readonly everyMs?: number | undefined
  /**
   * Mean duration of a fault, in milliseconds. Default: 1,000, and some seeds of `explore` hold a
   * partition or a pause for 15 s or more if the run has room for it. If you set it, the default
   * faults that `explore` aims at a message or a call last at most four times as long.
   */
  readonly durationMs?: number | undefined
  /** Maximum delay of a frame, in milliseconds. Default: 100. */
  readonly delayMs?: number | undefined
  /**
   * Maximum deviation of a clock's rate from 1. In most seeds of `explore`, the clocks drift for
   * the whole run, usually by this much. Default: 0.05.
   */
  readonly skew?: number | undefined
  /**
   * Enables swarm testing (Groce et al. 2012), in which each seed uses a random subset of `kinds`,
   * and its own mean gap and duration. Default: true.
   */
  readonly swarm?: boolean | undefined
  /** The network conditions while no fault is active. Default: a delay of 1 ms, and no loss. */
  readonly conditions?: OptionalFields<Conditions> | undefined
}

const ANYTHING: Rule = { expected: 'anything', accepts: () => true }
/** Upper limit of the time options. Longer runs take hours of real time. */
const MS_MAX = 2 ** 40
const KINDS: Rule = {
  expected: `a list of ${[...new Set(CHAOS_KINDS)].join(', ')}`,
  accepts: (value) =>
    Array.isArray(value) &&
    value.length > 0 &&
    value.every((kind) => CHAOS_KINDS.some((known) => known === kind)),
}
/** Validation rules for the optional options of `chaos`. */
const FAULT_RULES: Readonly<Record<string, Rule>> = {
  kinds: KINDS,
  everyMs: numberFrom({ min: 1, max: MS_MAX }),
  durationMs: numberFrom({ min: 1, max: MS_MAX }),
  delayMs: numberFrom({ min: 1, max: MS_MAX }),
  skew: numberFrom({ min: 0, max: 0.99 }),
  swarm: A_BOOLEAN,
  conditions: ANYTHING,
}

const REQUIRED_RULES: Readonly<Record<string, Rule>> = {
  peers: integerFrom({ min: 1, max: 100_000 }),
  untilMs: numberFrom({ min: 0, max: MS_MAX }),
}

/**
 * Checks the options of `chaos`.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkChaosOptions(options: ChaosOptions): void {
  checkOptions('chaos', options, { required: REQUIRED_RULES, optional: FAULT_RULES })
  checkLimitsAndConditions('chaos', { conditions: options.conditions })
}

/**
 * Validates the options of `chaos` except `peers` and `untilMs`.
 *
 * @param name the name of the options in the error message
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkFaultOptions(
  name: string,
  options: Omit<ChaosOptions, 'peers' | 'untilMs'>,
): void {
  checkOptions(name, options, { optional: FAULT_RULES })
  checkLimitsAndConditions(name, { conditions: options.conditions })
}

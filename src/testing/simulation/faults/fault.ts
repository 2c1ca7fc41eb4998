/** The faults of the network and of the processes of a simulated cluster. */
import type { OptionalFields } from '../../../common/base/defined.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** The distribution of the delay of a frame, in milliseconds. */
export type Delay =
  | { readonly kind: 'fixed'; readonly ms: number }
  | { readonly kind: 'uniform'; readonly fromMs: number; readonly toMs: number }
  | { readonly kind: 'exponential'; readonly meanMs: number }

/** The quality of one path between two nodes. */
export interface Conditions {
  readonly delay: Delay
  /** The probability that a frame is lost on a live connection, from 0 to 1. */
  readonly drop: number
  /** The probability that a frame arrives twice. */
  readonly duplicate: number
  /** The probability that later frames overtake a frame. */
  readonly reorder: number
  /** The bandwidth in bytes per second, or `Infinity` for no limit. */
  readonly bandwidth: number
}

/** The paths from `from` to `to`. An omitted field matches every node. */
export interface Path {
  readonly from?: Pid | undefined
  readonly to?: Pid | undefined
}

/** A disk fault or recovery, other than slow syncs. */
export type DiskAction = 'stall' | 'run' | 'full' | 'room' | 'fail' | 'flip' | 'wipe' | 'rewind'

/**
 * A fault that is visible to the protocol, because it hits envelopes after their session has
 * delivered them. Examples: `drop next accept 1>2`, `delay 30% of envelopes 1..50ms`,
 * `crash 2 for 5ms after next promise 2>1`.
 *
 * Each fault counts separately, so two faults with `next` hit the same envelope.
 */
export interface EnvelopeFault {
  readonly type: 'envelope'
  /**
   * What the fault does.
   *
   * - `drop` loses the envelope, and `duplicate` delivers it again after `delay` (default: at
   *   once).
   * - `delay` holds the envelope for `delay`, while later envelopes overtake it.
   * - `reorder` holds the envelope until the next one on its path has arrived, or for `delay`
   *   (default: 100 ms).
   * - `crash`, `power-off` and `pause` hit the process `pid` just after the envelope has arrived.
   *   The process restarts or resumes after `delay`, if that is given.
   */
  readonly action: 'drop' | 'duplicate' | 'delay' | 'reorder' | 'crash' | 'power-off' | 'pause'
  /** The name of the message, usually its `type`. Default: any message. */
  readonly name?: string | undefined
  /**
   * The paths that the fault applies to. Default: all paths. An envelope that a node sends to
   * itself matches only if both ends of the path are set to that node.
   */
  readonly path?: Path | undefined
  /** Hits the nth matching envelope from now on. Default: 1, unless `probability` is given. */
  readonly nth?: number | undefined
  /** Hits each matching envelope with this probability, until `heal`. */
  readonly probability?: number | undefined
  readonly delay?: Delay | undefined
  readonly pid?: Pid | undefined
}

/**
 * A fault on what passes between a process and a `fake`. Examples: `fail next call db.insert from 2`,
 * `lose 30% of answers bank`, `crash for 5ms before next answer db.insert`.
 */
export interface CallFault {
  readonly type: 'call'
  /**
   * What the fault does.
   *
   * - `fail` rejects a call without its effect, and `lose` rejects it after its effect.
   * - `delay` holds a call, an answer or a callback for `delay`.
   * - `crash` and `pause` stop the process before the call, answer or callback arrives. The process
   *   restarts or resumes after `delay`, if that is given.
   */
  readonly action: 'fail' | 'lose' | 'delay' | 'crash' | 'pause'
  /**
   * The stage that the fault hits. A `call` travels to the fake before it takes effect, and an
   * `answer` travels back afterwards.
   */
  readonly leg: 'call' | 'answer' | 'callback'
  /** A method such as `db.insert`, or a fake such as `db` for all its methods. */
  readonly name: string
  /** The process. Default: any. */
  readonly pid?: Pid | undefined
  /** Hits the nth match from now on. Default: 1, unless `probability` is given. */
  readonly nth?: number | undefined
  /** Hits each match with this probability, until `heal`. */
  readonly probability?: number | undefined
  readonly delay?: Delay | undefined
}

/** A failure of the network, a process or a disk, or the recovery from one. */
export type Fault =
  | EnvelopeFault
  | CallFault
  /** Nodes can only reach nodes in the same group. A node that is in no group is isolated. */
  | { readonly type: 'partition'; readonly groups: readonly (readonly Pid[])[] }
  /**
   * Ends the partition and all cuts, and restores the initial conditions. Slow, stalled, small and
   * full disks return to normal. Faults on envelopes and fakes that have a probability also end.
   */
  | { readonly type: 'heal' }
  /**
   * `cut` blocks one or both directions. As with TCP, frames wait until the connection breaks.
   * `restore` ends the cut.
   */
  | {
      readonly type: 'cut' | 'restore'
      readonly from: Pid
      readonly to: Pid
      readonly both: boolean
    }
  /** Breaks all connections between two nodes; frames on the wire are lost. Nodes may reconnect. */
  | { readonly type: 'reset'; readonly from: Pid; readonly to: Pid }
  /** Sets conditions for future frames on the paths. */
  | { readonly type: 'shape'; readonly path: Path; readonly conditions: OptionalFields<Conditions> }
  /**
   * Loses every envelope between these nodes and the others, while their connections stay up. It
   * replaces the last such fault, and ends with an empty list or `heal`.
   */
  | { readonly type: 'isolate'; readonly pids: readonly Pid[] }
  /**
   * Moves a protocol's clocks ahead to its next timer or, if it has none, to the first timer that
   * it sets.
   */
  | { readonly type: 'timeout'; readonly pid: Pid }
  /**
   * A fault whose text has roles in place of pids, such as `crash sender[append]`, or that gives a
   * node a name. The pids are found when it is applied.
   */
  | { readonly type: 'role'; readonly text: string }
  /** Like SIGSTOP and SIGCONT: work that is due during the pause runs after it. */
  | {
      readonly type: 'pause' | 'resume'
      readonly pid: Pid
      /**
       * For `resume`: waiting messages come before overdue timers, as after a stall in a handler.
       *
       * Waiting commands come first in both orders.
       */
      readonly isInboxFirst?: boolean | undefined
    }
  /**
   * Like SIGKILL; `restart` starts a process with a new incarnation and the same storage. With
   * `isLate`, in a plan or in `network`, the process does not start before this fault.
   */
  | {
      readonly type: 'crash' | 'restart'
      readonly pid: Pid
      readonly isLate?: true | undefined
      /**
       * For `crash`: what the process has sent to these nodes is lost, unless it has arrived.
       *
       * The lost envelopes are the last of their link, and never have a receipt.
       */
      readonly losing?: readonly Pid[] | undefined
    }
  /**
   * A crash that loses unsynced data. Each sector and each directory change is lost or kept
   * independently.
   */
  | { readonly type: 'power-off'; readonly pid: Pid }
  /** Makes each sync take this long, until the disk's `run` action. */
  | {
      readonly type: 'disk'
      readonly pid: Pid
      readonly action: 'slow'
      readonly delay: Delay
    }
  /** Limits the total size of all files to this many bytes, until the disk's `room` action. */
  | { readonly type: 'disk'; readonly pid: Pid; readonly action: 'size'; readonly bytes: number }
  /**
   * A disk fault or recovery.
   *
   * - `stall`: syncs never finish. `run`: syncs finish again, and take 1 ms.
   * - `full`: no more space can be allocated. `room`: space is available again.
   * - `fail`: the next sync fails, and later syncs do not write the data that it dropped.
   * - `flip`: flips one bit of durable data. The `flippable` option can restrict which bytes are
   *   hit.
   * - `wipe`: empties the disk. `rewind`: resets the disk to an earlier state. For both, the
   *   process must be dead.
   */
  | { readonly type: 'disk'; readonly pid: Pid; readonly action: DiskAction }
  /**
   * The process's clocks run `rate` times as fast, and its wall clock jumps ahead by `offsetMs`.
   */
  | { readonly type: 'skew'; readonly pid: Pid; readonly rate: number; readonly offsetMs: number }

/** A fault and its time, in milliseconds since the start. */
export interface TimedFault {
  readonly atMs: number
  readonly fault: Fault
}

/** @internal Returns the nodes that have a `late-start` fault in this schedule. */
export function lateStartsIn(faults: readonly TimedFault[]): readonly Pid[] {
  return faults.flatMap(({ fault }) => (fault.type === 'restart' && fault.isLate ? fault.pid : []))
}

/**
 * @internal Creates a crash fault. Omits an empty `losing`, so that it equals the parsed form of
 *   its text.
 */
export function crashLosing(pid: Pid, losing: readonly Pid[]): Fault {
  return losing.length === 0 ? { type: 'crash', pid } : { type: 'crash', pid, losing }
}

/** Returns whether a fault lasts until a `heal`, unless another fault ends it. */
export function lastsUntilHeal(fault: Fault): boolean {
  switch (fault.type) {
    case 'envelope':
    case 'call':
      return fault.probability !== undefined
    case 'disk':
      return ['slow', 'stall', 'full', 'size', 'fail'].includes(fault.action)
    default:
      return ['partition', 'cut', 'shape', 'isolate'].includes(fault.type)
  }
}

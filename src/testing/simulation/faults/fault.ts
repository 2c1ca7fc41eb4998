/** The faults of the network and of the processes of a simulated cluster. */
import type { OptionalFields } from '../../../base/defined.ts'
import type { Pid } from '../../../model/pid.ts'

/** The distribution of the delay of a frame, in milliseconds. */
export type Delay =
  | { readonly kind: 'fixed'; readonly ms: number }
  | { readonly kind: 'uniform'; readonly fromMs: number; readonly toMs: number }
  | { readonly kind: 'exponential'; readonly meanMs: number }

/** The quality of one path between two nodes. */
export interface Conditions {
  readonly delay: Delay
  /** The probability that a frame is lost on a live connection; 0 to 1. */
  readonly drop: number
  /** The probability that a frame arrives twice. */
  readonly duplicate: number
  /** The probability that later frames overtake a frame. */
  readonly reorder: number
  /** Bytes per second; `Infinity` for no limit. */
  readonly bandwidth: number
}

/** The paths from `from` to `to`; a field that is left out matches every node. */
export interface Path {
  readonly from?: Pid | undefined
  readonly to?: Pid | undefined
}

/** What happens to a disk, besides that its syncs become slow. */
export type DiskAction = 'stall' | 'run' | 'full' | 'room' | 'fail' | 'flip' | 'wipe' | 'rewind'

/**
 * A fault that a protocol sees, because it hits envelopes after their session has delivered them:
 * `drop next accept 1>2`, `delay 30% of envelopes 1..50ms`, `crash 2 for 5ms after next promise 2>1`.
 */
export interface EnvelopeFault {
  readonly type: 'envelope'
  /**
   * - `drop` loses the envelope, and `duplicate` delivers it again after `delay` (default: at once).
   * - `delay` holds it for `delay`, while later envelopes overtake it.
   * - `reorder` holds it until the next one on its path has arrived, or for `delay` (default: 100 ms).
   * - `crash`, `power-off` and `pause` hit the process `pid` just after the envelope has arrived. The
   *   process restarts or resumes after `delay`, if that is given.
   */
  readonly action: 'drop' | 'duplicate' | 'delay' | 'reorder' | 'crash' | 'power-off' | 'pause'
  /** The name of the message, usually its `type`. Default: any message. */
  readonly name?: string | undefined
  /** Default: all paths. What a node sends to itself matches only if both ends name that node. */
  readonly path?: Path | undefined
  /** Hits the nth such envelope from now on. Default: 1, unless `probability` is given. */
  readonly nth?: number | undefined
  /** Hits each such envelope with this probability, until `heal`. */
  readonly probability?: number | undefined
  readonly delay?: Delay | undefined
  readonly pid?: Pid | undefined
}

/** A change of the network, a process or a disk, for the worse or back to normal. */
export type Fault =
  | EnvelopeFault
  /** Only nodes of the same group reach each other; a node in no group is isolated. */
  | { readonly type: 'partition'; readonly groups: readonly (readonly Pid[])[] }
  /**
   * Ends the partition and all cuts, and restores the initial conditions. Slow, stalled, small and
   * full disks are as at the start. Faults on envelopes that have a probability end.
   */
  | { readonly type: 'heal' }
  /**
   * `cut` blocks one direction or both: frames wait, as under TCP, until the connection breaks.
   * `restore` ends it.
   */
  | {
      readonly type: 'cut' | 'restore'
      readonly from: Pid
      readonly to: Pid
      readonly both: boolean
    }
  /** Breaks all connections between two nodes; frames on the wire are lost. Nodes may redial. */
  | { readonly type: 'reset'; readonly from: Pid; readonly to: Pid }
  /** Sets conditions for future frames on the paths. */
  | { readonly type: 'shape'; readonly path: Path; readonly conditions: OptionalFields<Conditions> }
  /** Like SIGSTOP and SIGCONT: work that is due during the pause runs after it. */
  | { readonly type: 'pause' | 'resume'; readonly pid: Pid }
  /** Like SIGKILL; `restart` starts a process with a new incarnation and the same storage. */
  | { readonly type: 'crash' | 'restart'; readonly pid: Pid }
  /** A crash that loses what was not synced: each sector, and each change of names, on its own. */
  | { readonly type: 'power-off'; readonly pid: Pid }
  /** Each sync takes so long, until `run`. */
  | {
      readonly type: 'disk'
      readonly pid: Pid
      readonly action: 'slow'
      readonly delay: Delay
    }
  /** All files together take at most so many bytes, until `room`. */
  | { readonly type: 'disk'; readonly pid: Pid; readonly action: 'size'; readonly bytes: number }
  /**
   * - `stall`: no sync ends; `run`: syncs end again, and take 1 ms.
   * - `full`: nothing can be allocated; `room`: it can again.
   * - `fail`: the next sync errors, and no later one writes what it has dropped.
   * - `flip`: a bit of a durable byte changes; which, the option `flippable` may restrict.
   * - `wipe`: the disk is empty; `rewind`: it is as at an earlier moment. The process must be dead.
   */
  | { readonly type: 'disk'; readonly pid: Pid; readonly action: DiskAction }
  /** Its clocks run `rate` times as fast, and its wall clock jumps ahead by `offsetMs`. */
  | { readonly type: 'skew'; readonly pid: Pid; readonly rate: number; readonly offsetMs: number }

/** A fault and its time, in milliseconds since the start. */
export interface TimedFault {
  readonly atMs: number
  readonly fault: Fault
}

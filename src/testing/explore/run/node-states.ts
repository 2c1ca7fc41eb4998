/** Records what each node saves and reports during a run, for the HTML page of a failure. */
import type { Pid } from '../../../common/model/pid.ts'
import { LogEntries } from '../../../common/files/log-entries.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { jsonOf } from '../../values.ts'
import { linesIn } from '../../../common/files/journal-file.ts'
import { stateIn } from '../../../common/files/state-file.ts'

/** A change in one part of a node's state. */
export interface StateChange {
  /** The number of trace events before the change. */
  readonly position: number
  readonly atMs: number
  readonly pid: Pid
  /** `reported`, `storage`, or the name of a file. */
  readonly part: string
  /** The part as JSON; undefined if the part is gone. */
  readonly value: unknown
}

/** The name of the state part that `local.report` sets. */
export const REPORTED = 'reported'

/** Samples the state of every node after each event, and collects the changes. */
export class NodeStates {
  readonly changes: StateChange[] = []
  readonly #texts = new Map<Pid, Map<string, string>>()
  /** Cache of each disk's files as text. Files change far less often than they are sampled. */
  readonly #files = new WeakMap<object, readonly (readonly [string, string])[]>()

  /** @param position returns the number of trace events so far */
  observe(world: SimWorld, position: () => number): void {
    const look = (): void => {
      for (const pid of world.pids) {
        const before = this.#texts.get(pid) ?? new Map<string, string>()
        const now = new Map(this.#partsOf(world, pid))
        this.#texts.set(pid, now)
        for (const part of new Set([...now.keys(), ...before.keys()])) {
          const text = now.get(part)
          if (text === before.get(part)) continue
          const value: unknown = text === undefined ? undefined : JSON.parse(text)
          this.changes.push({ position: position(), atMs: world.nowMs, pid, part, value })
        }
      }
    }
    world.always('states', () => (look(), true))
    // Also sample at each send and output, so that a save is listed before the reply that waited
    // for it.
    world.trace.subscribe(({ type }) => (type === 'sent' || type === 'output') && look())
  }

  #partsOf(world: SimWorld, pid: Pid): (readonly [string, string])[] {
    const files = world.durableFiles(pid)
    const saved =
      this.#files.get(files) ??
      [...files]
        .filter(([name]) => !name.endsWith('.new'))
        .map(([name, bytes]) => [name, contentOf(name, bytes)] as const)
        .flatMap(([name, content]) =>
          content === undefined ? [] : [[name, textOf(content)] as const],
        )
    this.#files.set(files, saved)
    const parts = [...saved]
    const storage = world.cluster.storages.get(pid)
    if (storage?.size) parts.push(['storage', textOf(Object.fromEntries(storage))])
    const process = world.cluster.instances.get(pid)?.process
    const reported = process?.reported
    if (typeof reported === 'function')
      parts.push([REPORTED, textOf(() => process?.runAs(reported as () => unknown))])
    else if (reported !== undefined) parts.push([REPORTED, textOf(reported)])
    return parts
  }
}

/** Returns whether any node has saved or reported something. */
export function hasStates({ pids, cluster }: SimWorld): boolean {
  return pids.some(
    (pid) =>
      cluster.disks.of(pid).durableFiles.size > 0 ||
      Boolean(cluster.storages.get(pid)?.size) ||
      cluster.instances.get(pid)?.process.reported !== undefined,
  )
}

/** Serializes a state. Catches errors, because an unprintable state must not hide the failure. */
function textOf(state: unknown): string {
  try {
    const value: unknown = typeof state === 'function' ? state() : state
    return JSON.stringify(jsonOf(value))
  } catch (error) {
    return JSON.stringify(`cannot be shown: ${String(error)}`)
  }
}

/**
 * Decodes a file for display: a durable state, a log's entries by index, or else the file's size.
 */
function contentOf(name: string, bytes: Uint8Array): unknown {
  const state = name.endsWith('.state') ? stateIn(bytes) : undefined
  if (state !== undefined) return state
  if (name.endsWith('.state')) return `${bytes.length} bytes that cannot be read`
  const entries = new LogEntries()
  const lines = name.endsWith('.log') ? linesIn(bytes) : []
  if (lines.length === 0) return bytes.length === 0 ? undefined : `${bytes.length} bytes`
  for (const line of lines) entries.apply(line)
  const { firstIndex } = entries
  return Object.fromEntries(
    entries.jsonOf(firstIndex, Infinity).map((json, at) => [firstIndex + at, JSON.parse(json)]),
  )
}

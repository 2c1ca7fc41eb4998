/** Backward compatibility for the old names in the options and results of simulations. */
import type { Pid } from '../model/pid.ts'
import { type FormerValue, currentLimits, has, renamed } from './names.ts'

export interface FormerLocal {
  /** @deprecated Use `restarts`. */
  readonly life?: FormerValue
  /** @deprecated Use `random`. */
  readonly chance?: FormerValue
}

export interface FormerWorld {
  /** @deprecated Use `awaitLinks`. */
  join(withinMs?: number): void
}

export interface FormerSimulationOptions {
  /** @deprecated Use `connected`. */
  readonly joined?: boolean | undefined
}

export interface FormerScenario {
  /** @deprecated Use `minPeers`. */
  readonly peersLeast?: number | undefined
  /** @deprecated Use `recoveryMs`. */
  readonly calmMs?: number | undefined
}

export interface FormerChaosOptions {
  /** @deprecated Use `durationMs`. */
  readonly lastsMs?: number | undefined
}

export interface FormerExploration {
  /** @deprecated Use `minEvents`. */
  readonly eventsLeast: number
  /** @deprecated Use `minFaults`. */
  readonly faultsLeast: number
}

export const EXPLORATION_NAMES = { eventsLeast: 'minEvents', faultsLeast: 'minFaults' } as const

export type FormerFault<Conditions> =
  | { readonly type: 'mend'; readonly from: Pid; readonly to: Pid; readonly both: boolean }
  | {
      readonly type: 'shape'
      /** @deprecated Use `path`. */
      readonly way: { readonly from?: Pid | undefined; readonly to?: Pid | undefined }
      readonly conditions: Partial<Conditions>
    }

export function currentFault<Fault>(fault: Fault | FormerFault<object>): Fault {
  if (has(fault, 'type') && fault.type === 'mend') return { ...fault, type: 'restore' } as Fault
  return renamed(fault, { way: 'path' }) as Fault
}

export function currentSimulationOptions<T>(options: T): T {
  return updated(renamed(options, { joined: 'connected' }), 'limits', currentLimits)
}

export function currentChaosOptions<T>(options: T): T {
  return renamed(options, { lastsMs: 'durationMs' })
}

export function currentScenario<T>(scenario: T): T {
  const own = renamed(scenario, { peersLeast: 'minPeers', calmMs: 'recoveryMs' })
  return updated(updated(own, 'limits', currentLimits), 'faults', currentChaosOptions)
}

function updated<T>(options: T, key: string, update: (value: unknown) => unknown): T {
  if (!has(options, key)) return options
  const value = update(options[key])
  return value === options[key] ? options : { ...options, [key]: value }
}

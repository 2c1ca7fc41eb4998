/** Pids: the ids of the processes of a cluster. */

/** Identifies a process in a cluster: an integer from 0 to 2³¹ − 1, set in the config. */
export type Pid = number

/**
 * The pid that addresses a broadcast to every peer. The sending node does not receive the
 * broadcast.
 */
export const BROADCAST = -1

/** The largest pid. The wire format has 32 bits for a pid, and reserves the higher values. */
export const PID_MAX = 2 ** 31 - 1

/** Returns whether a value is a valid pid; `BROADCAST` is not. */
export function isPid(value: unknown): value is Pid {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= PID_MAX
}

/**
 * Returns advice to append to an error message if a pid was passed as a string, such as a
 * command-line argument. Returns '' otherwise.
 */
export function textPidAdvice(value: unknown): string {
  const isText = typeof value === 'string' && value.trim() !== '' && isPid(Number(value))
  return isText ? ': pass Number(pid)' : ''
}

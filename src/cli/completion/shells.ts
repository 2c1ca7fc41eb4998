/** The shells that have a completion script. */

export const SHELLS = ['bash', 'zsh', 'fish'] as const

export type Shell = (typeof SHELLS)[number]

/** Returns the name of a shell's script, which the build writes next to the program. */
export function scriptName(shell: Shell): string {
  return `completion.${shell}`
}

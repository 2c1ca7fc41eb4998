/** How the user started this program, so that the commands it prints work when they are pasted. */
import { basename, relative, sep } from 'node:path'
import { IS_WINDOWS } from '../common/files/windows.ts'

/**
 * Returns the words that start this program again from the current directory: `rx-cluster`,
 * `npx rx-cluster` where a project has it, or `node` and a path in a clone.
 */
export function programName(script = process.argv[1] ?? '', directory = process.cwd()): string {
  if (script.split(sep).includes('node_modules')) return 'npx rx-cluster'
  if (basename(script) === 'rx-cluster') return 'rx-cluster'
  const path = relative(directory, script)
  return `node ${quotedPath(path.length < script.length ? path : script)}`
}

/** Returns a path with `/` between its names, which every system and every shell accepts. */
export function portablePath(path: string): string {
  return IS_WINDOWS ? path.replaceAll('\\', '/') : path
}

/** Returns a path as a word of a command. */
export function quotedPath(path: string): string {
  return quoted(portablePath(path))
}

/** Quotes a word where the shells of this system need that. */
export function quoted(word: string): string {
  return IS_WINDOWS ? quotedForWindows(word) : quotedForSh(word)
}

/** Quotes a word that `ssh` hands to the shell of a server, which splits it once more. */
export function quotedForSsh(word: string): string {
  return quoted(quotedForSh(word))
}

/** Returns the command that creates a directory and those above it. */
export function mkdirCommand(directory: string): string {
  // Outside quotes, the `mkdir` of cmd.exe takes a slash for the start of an option.
  return IS_WINDOWS ? `mkdir "${portablePath(directory)}"` : `mkdir -p ${quoted(directory)}`
}

function quotedForSh(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

/** Double quotes are the only ones that both cmd.exe and PowerShell know. */
function quotedForWindows(word: string): string {
  if (/^[\w+:./-]+$/.test(word)) return word
  // They still expand `%name%` and `$name` there, unless a quote separates the sign from the name.
  return /[$%]/.test(word) ? word.replace(/[^\p{L}\w+:./-]+/gu, '"$&"') : `"${word}"`
}

/** Builds the command lines that the CLI prints, so that they work when pasted into a shell. */
import { basename, relative, sep } from 'node:path'
import { IS_WINDOWS } from '../common/files/windows.ts'

/**
 * Returns the command that runs this program from the current directory: `rx-cluster`,
 * `npx rx-cluster` for a project dependency, or `node` and a path for a clone.
 */
export function programName(script = process.argv[1] ?? '', directory = process.cwd()): string {
  if (script.split(sep).includes('node_modules')) return 'npx rx-cluster'
  if (basename(script) === 'rx-cluster') return 'rx-cluster'
  const path = relative(directory, script)
  return `node ${quotedPath(path.length < script.length ? path : script)}`
}

/** Returns a path with `/` as its separator, which Windows accepts too. */
export function portablePath(path: string): string {
  return IS_WINDOWS ? path.replaceAll('\\', '/') : path
}

/** Quotes a path for use as a shell argument. */
export function quotedPath(path: string): string {
  return quoted(portablePath(path))
}

/** Quotes a word, if necessary, for this platform's shells. */
export function quoted(word: string): string {
  return IS_WINDOWS ? quotedForWindows(word) : quotedForSh(word)
}

/** Quotes a word twice, because `ssh` passes it to a remote shell that splits it again. */
export function quotedForSsh(word: string): string {
  return quoted(quotedForSh(word))
}

/** Returns the command that creates a directory and its parents. */
export function mkdirCommand(directory: string): string {
  // Always quote on Windows, where the `mkdir` of cmd.exe reads an unquoted slash as an option.
  return IS_WINDOWS ? `mkdir "${portablePath(directory)}"` : `mkdir -p ${quoted(directory)}`
}

function quotedForSh(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

/** Uses double quotes, the only kind that both cmd.exe and PowerShell understand. */
function quotedForWindows(word: string): string {
  if (/^[\w+:./-]+$/.test(word)) return word
  // Put a quote between `%` or `$` and a name, because cmd.exe expands `%name%` and PowerShell
  // expands `$name` even inside quotes.
  return /[$%]/.test(word) ? word.replace(/[^\p{L}\w+:./-]+/gu, '"$&"') : `"${word}"`
}

/** Quotes the words of a command that is printed, so that it works when pasted into a shell. */
import { IS_WINDOWS } from './platform.ts'

/** Returns a path with `/` as its separator, which Windows accepts too. */
export function portablePath(path: string): string {
  return IS_WINDOWS ? path.replaceAll('\\', '/') : path
}

/** Quotes a path for use as a shell argument. */
export function quotedPath(path: string): string {
  return quoted(unambiguousPath(portablePath(path)))
}

/** Quotes a word, if necessary, for this platform's shells. */
export function quoted(word: string): string {
  return IS_WINDOWS ? quotedForWindows(word) : quotedForSh(word)
}

/** Quotes a path twice, because `ssh` passes it to a remote shell that splits it again. */
export function quotedRemotePath(path: string): string {
  return quoted(quotedForSh(unambiguousPath(path)))
}

/** Returns the command that creates a directory and its parents. */
export function mkdirCommand(directory: string): string {
  // Always quote on Windows, where the `mkdir` of cmd.exe reads an unquoted slash as an option.
  return IS_WINDOWS ? `mkdir "${portablePath(directory)}"` : `mkdir -p ${quotedPath(directory)}`
}

/**
 * Puts `./` before a relative path that quotes cannot protect. Commands read a leading `-` as an
 * option, zsh expands a leading `=`, and `scp` reads what precedes a colon as a host.
 */
function unambiguousPath(path: string): string {
  const hasColon = /^[^/]*:/.test(path) && !(IS_WINDOWS && /^[a-z]:/i.test(path))
  return hasColon || /^[-=]/.test(path) ? `./${path}` : path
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

/** Writes the files of a command, and explains why a write has failed. */
import type { FileHandle } from 'node:fs/promises'
import { realpath, stat, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { mkdirCommand } from '../common/runtime/shell-words.ts'
import { replaceAtomically } from '../raft/backup/safe-files.ts'
import { CommandError } from './errors.ts'

/** The mode of a new file, before the umask. */
const DEFAULT_MODE = 0o666

/**
 * Writes an output file of a command.
 * @throws CommandError with advice on what to do
 */
export async function writeOutput(path: string, text: string): Promise<void> {
  await writeFile(path, text).catch((error: unknown) => {
    throw writeError(path, error)
  })
}

/**
 * Replaces a file atomically and durably. Follows a symbolic link, and keeps the mode and, if
 * permitted, the owner.
 * @throws CommandError with advice on what to do
 */
export async function replaceFile(path: string, text: string): Promise<void> {
  // Ignore the errors of a missing file. If the path is unusable, the write reports why.
  const target = await realpath(path).catch(() => path)
  const former = await stat(target).catch(() => undefined)
  const write = async (file: FileHandle): Promise<void> => {
    await file.writeFile(text)
    if (former === undefined) return
    await file.chmod(former.mode)
    await file
      .chown(former.uid, former.gid)
      .catch(() =>
        console.error(`Warning: ${path} now belongs to you: check that the nodes can read it`),
      )
  }
  const mode = former?.mode ?? DEFAULT_MODE
  await replaceAtomically(target, write, { mode }).catch((error: unknown) => {
    throw writeError(path, error)
  })
}

function writeError(path: string, cause: unknown): CommandError {
  return new CommandError(`cannot write ${path}: ${writeProblem(path, cause)}`, { cause })
}

function writeProblem(path: string, error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  switch (code) {
    case 'ENOENT':
      return `there is no directory ${dirname(path)}; create it first (${mkdirCommand(dirname(path))})`
    case 'EISDIR':
      return 'it is a directory; specify a file'
    case 'EACCES':
      return 'permission denied; choose a different path'
    default:
      return message
  }
}

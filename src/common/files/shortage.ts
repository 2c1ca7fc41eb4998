/** What a log waits for: space on the disk, and free file descriptors. */
import type { FilesError } from '../ports/files.ts'

/** After this time the log tries again. */
export const RETRY_MS = 1_000

/** Returns whether no file descriptor is free, in this process or in the system. */
export function lacksDescriptor({ code }: FilesError): boolean {
  return code === 'EMFILE' || code === 'ENFILE'
}

/** Returns whether the disk is full, or the quota is used up. */
export function lacksSpace({ code }: FilesError): boolean {
  return code === 'ENOSPC' || code === 'EDQUOT'
}

/** Returns whether a call may succeed later, and has changed nothing until then. */
export function isShortage(error: FilesError): boolean {
  return lacksSpace(error) || lacksDescriptor(error)
}

/**
 * Recognises the temporary shortages that a replica's log waits out: a full disk, and a lack of
 * file descriptors.
 */
import type { FilesError } from '../ports/files.ts'

/** How long a replica's log waits before it retries after a shortage. */
export const RETRY_MS = 1_000

/** Returns whether no file descriptor is free, in this process or in the system. */
export function lacksDescriptor({ code }: FilesError): boolean {
  return code === 'EMFILE' || code === 'ENFILE'
}

/** Returns whether the disk is full, or the quota is used up. */
export function lacksSpace({ code }: FilesError): boolean {
  return code === 'ENOSPC' || code === 'EDQUOT'
}

/**
 * Returns whether an error is a temporary shortage. Unless the failed call was a sync, it has lost
 * no data, and may be repeated later.
 */
export function isShortage(error: FilesError): boolean {
  return lacksSpace(error) || lacksDescriptor(error)
}

/** Watches a file, however it is replaced. */
import { watch } from 'node:fs'
import { dirname } from 'node:path'
import { Observable, type SchedulerLike, fromEvent, merge, skip } from 'rxjs'
import { everyInterval } from '../common/ports/long-timer.ts'

/** Network file systems send no events. */
const POLL_MS = 30_000

/**
 * Emits when a file may have changed: on events of its directory, on SIGHUP, and every 30 s.
 *
 * The directory is watched, and not the file: an editor replaces the file, and a ConfigMap of
 * Kubernetes the directory that a link beside it points to.
 */
export function fileChanges(path: string, scheduler: SchedulerLike): Observable<unknown> {
  return merge(
    directoryEvents(dirname(path)),
    fromEvent(process, 'SIGHUP'),
    everyInterval(POLL_MS, scheduler).pipe(skip(1)),
  )
}

/** A directory that cannot be watched has no events. */
function directoryEvents(path: string): Observable<unknown> {
  return new Observable((subscriber) => {
    try {
      const watcher = watch(path, { persistent: false }, () => subscriber.next(undefined))
      watcher.on('error', () => watcher.close())
      subscriber.add(() => watcher.close())
    } catch {
      // The directory does not exist yet, or the system has no watches left: rely on polling.
    }
  })
}

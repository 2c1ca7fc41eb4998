import { Observable, retry, scan } from 'rxjs'
import type { MapEvent } from './map.ts'

/** Emits a new Map after each change. */
export function mapFrom<T>(url: string): Observable<ReadonlyMap<string, T>> {
  return new Observable<MapEvent<T>>((subscriber) => {
    const source = new EventSource(url)
    source.addEventListener('message', ({ data }) => subscriber.next(JSON.parse(data)))
    source.addEventListener('error', (event) => subscriber.error(event))
    return () => source.close()
  }).pipe(
    retry({ delay: 1_000 }),
    scan((former, { isFirst, changes }) => {
      // Start afresh on each connection, because a subject may have been cleared meanwhile.
      const values = new Map(isFirst ? [] : former)
      for (const change of changes) {
        if (change.type === 'set') values.set(change.subject, change.value)
        else values.delete(change.subject)
      }
      return values
    }, new Map<string, T>()),
  )
}

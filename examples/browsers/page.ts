import { Observable, distinct, retry } from 'rxjs'
import type { Line } from './lines.ts'

export function linesFrom(url: string): Observable<Line> {
  return new Observable<Line>((subscriber) => {
    const source = new EventSource(url)
    source.addEventListener('message', ({ data }) => subscriber.next(JSON.parse(data)))
    source.addEventListener('error', (event) => subscriber.error(event))
    return () => source.close()
  }).pipe(
    retry({ delay: 1_000 }),
    // Drop duplicates after a reconnection. A line that is not retained has no id, and comes once.
    distinct((line) => line.id ?? line),
  )
}

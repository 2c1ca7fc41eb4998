/** The type of the library's calls that have one result. */
import type { Observable } from 'rxjs'

/**
 * A call with one result. Subscribe to it, or await it: the first `await` subscribes, and every
 * `await` gives the result of that subscription. Returning it from an async function runs it too.
 * The result of its `pipe` is an ordinary Observable, which `await` does not run.
 */
export interface Call<T> extends Observable<T>, Pick<Promise<T>, 'then' | 'catch' | 'finally'> {}

/**
 * A durable work queue. Each task is a key of the store until a worker has done it, so it survives
 * crashes, and waits while no worker runs. Replace `Task` with the schema of your own tasks.
 *
 * A task runs at least once. It runs again if its worker or the dispatcher stops before the task is
 * deleted, or if it outlasts `TIMEOUT_MS`, so make the work idempotent.
 */
import { type ClusterNode, defineRequest, handle, isClusterError, oneOf, request } from 'rx-cluster'
import { retryBackoff } from 'rx-cluster'
import type { Store, StoreEntry, StoreUpdate, TransactionWrite } from 'rx-cluster/raft'
import { EMPTY, type Observable, catchError, filter, finalize, map, mergeMap, of } from 'rxjs'
import { retry, takeUntil, tap, throwError, timer } from 'rxjs'
import { z } from 'zod'

const Task = z.object({ to: z.string(), text: z.string() })
export type Task = z.infer<typeof Task>
const Failure = z.object({ task: Task, error: z.string() })
const Run = defineRequest({
  name: 'run-task',
  request: z.object({ id: z.string(), task: Task }),
  reply: z.null(),
})

/** How many tasks the whole cluster runs at once. A task that waits for its retry counts too. */
const CONCURRENCY = 16
const TIMEOUT_MS = 60_000
/** A task gets five attempts. The count starts anew when the dispatcher moves. */
const RETRIES = { count: 4, baseMs: 1_000 }

/** Runs tasks on this node while you are subscribed. `signal` aborts when an attempt is given up. */
export function worker(
  node: ClusterNode,
  work: (task: Task, context: { id: string; signal: AbortSignal }) => Promise<void>,
): Observable<unknown> {
  return handle(
    node,
    Run,
    async ({ msg: { id, task } }, _, { signal }) => {
      await work(task, { id, signal })
      return null
    },
    // A task may wait for long, so it must not be refused for that.
    { offer: true, shed: false },
  )
}

/**
 * Opens the queue. Subscribe to `dispatcher` on several instances, one of which then hands out the
 * tasks. `failures` is a view of the tasks that have used up their attempts.
 */
export function workQueue(node: ClusterNode, store: Store) {
  const tasks = store.view('tasks/', {
    schema: Task,
    rejected: ({ entry, issues }) => console.warn(`task ${entry.key} is skipped: ${issues}`),
  })
  const failures = store.view('failed-tasks/', { schema: Failure })

  /** Resolves once the task is on disk, or with false if a task with this id is waiting or running. */
  async function add(id: string, task: Task): Promise<boolean> {
    const { isDone } = await tasks.cas(id, { ifRevision: 0 }, task)
    return isDone
  }

  /** Emits the record of the task's failure, or no write if it has succeeded. */
  function run(id: string, task: Task): Observable<TransactionWrite[]> {
    return request(node, oneOf(), Run, { id, task }, { timeoutMs: TIMEOUT_MS }).pipe(
      // A task that no worker has taken has not failed, so it waits without using an attempt.
      retry({
        delay: (error) =>
          isClusterError(error, 'NOT_SERVED', 'OVERLOADED')
            ? timer(1_000)
            : throwError(() => error),
      }),
      retryBackoff(RETRIES),
      map(() => []),
      catchError((error) => {
        if (isClusterError(error, 'CLOSED')) return EMPTY
        return of([failures.preparePut(id, { task, error: String(error) })])
      }),
    )
  }

  /** Runs a task and deletes it, unless it was deleted or replaced while it waited. */
  function settle({ key, revision }: StoreEntry<Task>): Observable<unknown> {
    const wholeKey = `tasks/${key}`
    return tasks.get(key).pipe(
      mergeMap((entry) => (entry?.revision === revision ? run(key, entry.value) : EMPTY)),
      mergeMap((writes) =>
        store.transact({
          if: [{ key: wholeKey, ifRevision: revision }],
          then: [{ delete: wholeKey }, ...writes],
        }),
      ),
    )
  }

  function dispatch(): Observable<unknown> {
    // A watch that falls behind emits all entries again, so remember those that are under way.
    const underWay = new Set<string>()
    const nameOf = ({ key, revision }: StoreEntry<Task>) => `${revision} ${key}`
    return tasks.watchAll('').pipe(
      mergeMap(entriesOf),
      filter((entry) => !underWay.has(nameOf(entry))),
      tap((entry) => underWay.add(nameOf(entry))),
      mergeMap(
        (entry) => settle(entry).pipe(finalize(() => underWay.delete(nameOf(entry)))),
        CONCURRENCY,
      ),
    )
  }

  const dispatcher = store.singleton('tasks', dispatch).pipe(
    tap({ error: console.error }),
    // A client of a group that was replaced never works again, so that error ends the process.
    retry({
      delay: (error) =>
        isClusterError(error, 'GROUP_REPLACED') ? throwError(() => error) : timer(5_000),
    }),
    takeUntil(store.closing),
  )
  return { add, dispatcher, failures }
}

/** Returns the tasks that an update has, the oldest first. */
function entriesOf(update: StoreUpdate<Task>): StoreEntry<Task>[] {
  if (update.type === 'state') return update.entries.toSorted((a, b) => a.revision - b.revision)
  return update.changes.filter((change) => change.type === 'put')
}

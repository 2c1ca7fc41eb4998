/**
 * A durable work queue. Each task is a key of the store until a worker has done it, so it survives
 * crashes, and waits while no worker runs. Replace `Task` with the schema of your own tasks.
 *
 * A task can run twice, so make the work idempotent. An attempt fails if it throws, outlasts
 * `TIMEOUT_MS` or loses its worker. A task also runs again if the dispatcher stops before deleting it.
 */
import { type ClusterNode, defineRequest, handle, isClusterError, oneOf, request } from 'rx-cluster'
import { retryBackoff } from 'rx-cluster'
import type { Store, StoreEntry, StoreUpdate, TransactionWrite } from 'rx-cluster/raft'
import { EMPTY, type Observable, catchError, defer, filter, finalize, ignoreElements } from 'rxjs'
import { mergeMap, retry, takeUntil, tap, throwError, timer } from 'rxjs'
import { z } from 'zod'

const WAITING = 'tasks/waiting/'
const FAILED = 'tasks/failed/'

const Task = z.object({ to: z.string(), text: z.string() })
export type Task = z.infer<typeof Task>
/** Checks a task without changing it, so that an old dispatcher passes on the fields of a new release. */
const isTask = (value: unknown): value is Task => Task.safeParse(value).success
const Failure = z.object({ task: Task, error: z.string() })
const Run = defineRequest({
  name: 'run-task',
  request: z.object({ id: z.string(), task: Task }),
  reply: z.null(),
})

/**
 * How many tasks the dispatcher hands out at once, including those that wait for a retry. Work that
 * ignores its `signal` goes on beyond this limit.
 */
const CONCURRENCY = 16
/** The time for one attempt, which includes its wait for a worker. */
const TIMEOUT_MS = 60_000
/** A task gets five attempts. The count starts anew when the dispatcher moves. */
const RETRIES = { count: 4, baseMs: 1_000 }
/** How many characters of an error the record of a failure keeps. */
const ERROR_LENGTH = 1_000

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
 * tasks. `failures` is a view of the tasks that have used up their attempts. Delete them once you
 * have dealt with them, because they take room in the store.
 */
export function workQueue(node: ClusterNode, store: Store) {
  const tasks = store.view(WAITING, {
    schema: isTask,
    rejected: ({ entry }) => console.warn(`task ${entry.key} is invalid, and is skipped`),
  })
  const failures = store.view(FAILED, { schema: Failure })

  /** Resolves once the task is on disk, or with false if a task with this id is waiting or running. */
  async function add(id: string, task: Task): Promise<boolean> {
    // This throws if the task is so large, or its id so long, that its failure could not be recorded.
    const longestError = '€'.repeat(ERROR_LENGTH)
    failures.preparePut(`${id}/${Number.MAX_SAFE_INTEGER}`, { task, error: longestError })
    const { isDone } = await tasks.cas(id, { ifRevision: 0 }, task)
    return isDone
  }

  /**
   * Emits when a worker has done the task. A task that has been deleted or replaced gets no further
   * attempt, but one that is already waiting for a worker can still run.
   */
  function run({ key, revision, value }: StoreEntry<Task>): Observable<unknown> {
    return tasks.get(key).pipe(
      filter((entry) => entry?.revision === revision),
      mergeMap(() =>
        request(node, oneOf(), Run, { id: key, task: value }, { timeoutMs: TIMEOUT_MS }),
      ),
      // A task that no worker has taken has not failed, so it waits without using an attempt.
      retry({
        delay: (error) =>
          isClusterError(error, 'NOT_SERVED', 'OVERLOADED')
            ? timer(1_000)
            : throwError(() => error),
      }),
      retryBackoff(RETRIES),
    )
  }

  /** Deletes a task, unless it has been replaced, and makes further writes in the same transaction. */
  function remove({ key, revision }: StoreEntry<Task>, ...writes: TransactionWrite[]) {
    return store.transact({
      if: [{ key: WAITING + key, ifRevision: revision }],
      then: [{ delete: WAITING + key }, ...writes],
    })
  }

  /**
   * Moves a task to the failures, under its id and revision, so that a reused id replaces no record.
   * If the record does not fit, the task stays, and gets new attempts when all tasks are read again.
   */
  function setAside(entry: StoreEntry<Task>, error: unknown): Observable<unknown> {
    const key = `${entry.key}/${entry.revision}`
    const failure = {
      task: entry.value,
      error: String(error).slice(0, ERROR_LENGTH).toWellFormed(),
    }
    return defer(() => remove(entry, failures.preparePut(key, failure))).pipe(
      catchError((refusal) => {
        if (!isClusterError(refusal, 'STORE_FULL', 'INVALID_ARGUMENT')) throw refusal
        console.error(`task ${entry.key} has failed, and stays in the queue`, error, refusal)
        return EMPTY
      }),
    )
  }

  /** Runs a task, and then deletes it or sets it aside. */
  function settle(entry: StoreEntry<Task>): Observable<unknown> {
    return run(entry).pipe(
      catchError((error) => {
        if (isClusterError(error, 'CLOSED', 'GROUP_REPLACED')) throw error
        return setAside(entry, error).pipe(ignoreElements())
      }),
      mergeMap(() => remove(entry)),
    )
  }

  /** Hands out the tasks in turn. Each stays in memory until its turn, even if it is deleted. */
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

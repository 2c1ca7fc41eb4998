/**
 * A hook that lets tests observe an application's handlers, whose errors would otherwise only be
 * visible as error replies.
 */

/**
 * Callbacks about the handlers of all nodes in the process. `name` is undefined for a `replyWith`
 * handler.
 */
export interface HandlerObserver {
  /**
   * Called when a node has created its `Flow`. The type is `unknown` because `Flow` is in a higher
   * layer.
   */
  flowOpened?(flow: unknown): void
  returned(name: string | undefined, result: unknown): void
  replied?(name: string | undefined): void
  failed?(name: string | undefined, error: unknown): void
}

/**
 * The current observer, if a test has set one. Without an observer, the hook costs two comparisons
 * per call.
 */
export const handlers: { observer: HandlerObserver | undefined } = { observer: undefined }

/** Runs synchronous work with an observer, and then restores the former one. */
export function withHandlerObserver<T>(observer: HandlerObserver, work: () => T): T {
  const former = handlers.observer
  handlers.observer = observer
  try {
    return work()
  } finally {
    handlers.observer = former
  }
}

/** Lets a test see the handlers of an application, whose errors otherwise only become replies. */

/** Called by all nodes of the process. A handler of `replyWith` has no name. */
export interface HandlerObserver {
  /** A node has created its `Flow`, whose type lies in a higher layer. */
  flowOpened?(flow: unknown): void
  returned(name: string | undefined, result: unknown): void
  replied?(name: string | undefined): void
  failed?(name: string | undefined, error: unknown): void
}

/** Without an observer, a call pays for two comparisons. */
export const handlers: { observer: HandlerObserver | undefined } = { observer: undefined }

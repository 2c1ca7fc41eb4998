/** What is asked of a store, and its answers. */
import type { Revision, StoreChange, StoreEntry } from './store-command.ts'

/** A question about the present entries. */
export type StoreQuery =
  | { readonly type: 'get'; readonly key: string }
  | {
      readonly type: 'list'
      readonly prefix: string
      /** The answer has no key before this one. */
      readonly first: string
      readonly limit: number
    }

/** The entries that a query finds. */
export interface StoreAnswer {
  readonly entries: readonly StoreEntry[]
  /** That of the store when it was asked. */
  readonly revision: Revision
  /** The first key that did not fit into the answer. */
  readonly rest?: string | undefined
}

/** Changes of some keys. */
export interface ChangeBatch {
  readonly changes: readonly StoreChange[]
  /** The revision from which on to ask for more. */
  readonly next: Revision
}

/**
 * Finds the untyped mailbox behind a typed one, because `request` and `handle` bypass the mailbox's
 * schema.
 */
const rawMailboxes = new WeakMap<object, object>()

/** Remembers the mailbox behind a typed one. */
export function setRawMailbox(typed: object, raw: object): void {
  rawMailboxes.set(typed, raw)
}

/** Returns the mailbox behind a typed mailbox. Any other mailbox is returned unchanged. */
export function rawMailboxOf<M extends object>(mailbox: M): M {
  return (rawMailboxes.get(mailbox) as M | undefined) ?? mailbox
}

/**
 * Validation rules for mailbox arguments. They allocate nothing, because every request checks its
 * mailbox.
 */
import type { Rule } from '../model/check-arguments.ts'

type Parts = Readonly<Partial<Record<'inbox' | 'outbox' | 'peers' | 'links' | 'deliver', unknown>>>

/** Accepts a mailbox that can send replies. */
export const A_REPLYING_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with an outbox',
  accepts: (value) => hasMethod((value as Parts | null | undefined)?.outbox, 'next'),
}

/** Accepts a mailbox that can receive requests and send replies. */
export const A_HANDLING_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with inbox and outbox',
  accepts: (value) =>
    A_REPLYING_MAILBOX.accepts(value) && hasMethod((value as Parts).inbox, 'subscribe'),
}

/** Accepts a mailbox that can send requests. */
export const A_REQUESTING_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with inbox, peers, links and deliver',
  accepts: (value) => {
    const { deliver, inbox, peers, links } = (value ?? {}) as Parts
    return typeof deliver === 'function' && isSource(inbox) && isSource(peers) && isSource(links)
  },
  advice: (value) => missingParts(value, ['inbox', 'peers', 'links', 'deliver']),
}

/** Accepts a mailbox that can both send requests and reply to them. */
export const A_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with inbox, outbox, peers, links and deliver',
  accepts: (value) => A_REPLYING_MAILBOX.accepts(value) && A_REQUESTING_MAILBOX.accepts(value),
  advice: (value) => missingParts(value, ['inbox', 'outbox', 'peers', 'links', 'deliver']),
}

/**
 * Returns an error suffix that lists the missing parts of a mailbox. It is empty if none or all of
 * them are missing.
 */
function missingParts(value: unknown, parts: readonly (keyof Parts)[]): string {
  const missing = parts.filter((part) => (Object(value) as Parts)[part] === undefined)
  if (missing.length === 0 || missing.length === parts.length) return ''
  const spread = ': a spread node loses its methods, so add deliver: node.deliver.bind(node)'
  return `, which lacks ${missing.join(' and ')}${missing.includes('deliver') ? spread : ''}`
}

function isSource(value: unknown): boolean {
  return typeof (value as { subscribe?: unknown } | undefined)?.subscribe === 'function'
}

function hasMethod(value: unknown, name: string): boolean {
  return (
    value !== undefined &&
    value !== null &&
    typeof (value as Readonly<Record<string, unknown>>)[name] === 'function'
  )
}

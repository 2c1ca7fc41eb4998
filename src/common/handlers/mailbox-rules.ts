/** The rules of mailboxes as arguments. They allocate nothing: a request checks its mailbox. */
import type { Rule } from '../model/check-arguments.ts'

type Parts = Readonly<Partial<Record<'inbox' | 'outbox' | 'peers' | 'links' | 'deliver', unknown>>>

/** Accepts mailboxes that replies can be sent with. */
export const A_REPLYING_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with an outbox',
  accepts: (value) => hasMethod((value as Parts | null | undefined)?.outbox, 'next'),
}

/** Accepts mailboxes that requests can be received and replied to with. */
export const A_HANDLING_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with inbox and outbox',
  accepts: (value) =>
    A_REPLYING_MAILBOX.accepts(value) && hasMethod((value as Parts).inbox, 'subscribe'),
}

/** Accepts mailboxes that requests can be sent with. */
export const A_REQUESTING_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with inbox, peers, links and deliver',
  accepts: (value) => {
    const { deliver, inbox, peers, links } = (value ?? {}) as Parts
    return typeof deliver === 'function' && isSource(inbox) && isSource(peers) && isSource(links)
  },
  advice: (value) => missingParts(value, ['inbox', 'peers', 'links', 'deliver']),
}

/** Accepts mailboxes that have everything. */
export const A_MAILBOX: Rule = {
  expected: 'a node, or a mailbox with inbox, outbox, peers, links and deliver',
  accepts: (value) => A_REPLYING_MAILBOX.accepts(value) && A_REQUESTING_MAILBOX.accepts(value),
  advice: (value) => missingParts(value, ['inbox', 'outbox', 'peers', 'links', 'deliver']),
}

/** Names what a mailbox lacks, unless the value is no mailbox at all. */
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

/** The options of a topic that depend on each other. */

interface TopicOptions {
  readonly via?: unknown
  readonly retain?: unknown
  readonly retainBytes?: unknown
  readonly retainMs?: unknown
}

/** Returns why the options do not go together, if they do not. */
export function conflictOf({
  via,
  retain,
  retainBytes,
  retainMs,
}: TopicOptions): string | undefined {
  if (retain !== undefined && via !== undefined)
    return 'retain: cannot be used with via "bus", which does not report lost messages'
  if (retain === undefined && (retainBytes ?? retainMs) !== undefined)
    return `${retainBytes === undefined ? 'retainMs' : 'retainBytes'}: requires retain`
  return undefined
}

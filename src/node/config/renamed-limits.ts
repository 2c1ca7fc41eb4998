/** The names that two limits have in the config files, recordings and marble files of 0.1.0. */

const NAMES = new Map([
  ['peerGoneMs', 'peerTimeoutMs'],
  ['record', 'recordEvents'],
])

/**
 * Renames those limits. If a file has both names, the old one stays, so that validation rejects it.
 */
export function withCurrentLimitNames<T>(fields: Readonly<Record<string, T>>): Record<string, T> {
  const nameOf = (key: string, name = NAMES.get(key) ?? key): string =>
    Object.hasOwn(fields, name) ? key : name
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [nameOf(key), value]))
}

/**
 * Files that earlier releases wrote with `fixtures/write.js`, in one folder per release. A folder
 * that ends in `-dev` has files of a build that preceded its release.
 */
import { fileURLToPath } from 'node:url'

export const fixture = (path: string): string =>
  fileURLToPath(new URL(`fixtures/${path}`, import.meta.url))

export const VALUES = {
  text: 'grüße 🌍',
  numbers: [0, -1, 0.5, 2 ** 53 - 1, NaN],
  empty: null,
  bytes: new Uint8Array([0, 1, 255]),
  date: new Date(86_400_000),
  nested: { list: [true, { $date: 'not a date' }] },
}

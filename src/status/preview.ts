/** Formats values as text of bounded length. */
import { inspect } from 'node:util'
import { messageOf } from '../common/base/thrown-text.ts'

/** Formats any value, even one that could not be encoded. */
export function preview(value: unknown, length: number): string {
  try {
    const options = { depth: 6, breakLength: 60, maxStringLength: length, customInspect: false }
    return shorten(inspect(value, options), length)
  } catch (error) {
    return shorten(`cannot be shown: ${messageOf(error)}`, length)
  }
}

/** Truncates a text, without leaving a lone surrogate that could not be encoded. */
export function shorten(text: string, length: number): string {
  return (text.length > length ? `${text.slice(0, length)}…` : text).toWellFormed()
}

/**
 * Colors for plain output. It uses only a few basic ANSI colors, which every terminal theme adapts.
 */
import { Command } from 'commander'
import { styleText } from 'node:util'

/** The role of a text, which determines its style. */
export type Meaning = 'problem' | 'notice' | 'success' | 'heading' | 'detail'

const STYLES = {
  problem: 'red',
  notice: 'cyan',
  success: 'green',
  heading: 'bold',
  detail: 'dim',
} as const

/** The line prefixes that `paintLines` colors, with their roles. */
const FIRST_WORDS: readonly (readonly [RegExp, Meaning])[] = [
  [/^(?:error|Warning|[A-Z]+_[A-Z_]+):/gm, 'problem'],
  [/^!(?= )/gm, 'problem'],
  [/^\*(?= )/gm, 'notice'],
  // "Usage:", and section titles in help texts.
  [/^(?:Usage:|[A-Z][\w ]*:$)/gm, 'heading'],
]

// Reuse commander's color detection: NO_COLOR, FORCE_COLOR, then whether the stream is a terminal.
const { getOutHasColors, getErrHasColors } = new Command().configureOutput()

/** Styles a text if colors are enabled for the stream. By default, only a terminal has them. */
export function paint(meaning: Meaning, text: string, stream: NodeJS.WriteStream): string {
  const hasColors = stream === process.stderr ? getErrHasColors : getOutHasColors
  if (hasColors?.() !== true) return text
  // Skip Node's own stream check, which differs between versions. The check above replaces it.
  return styleText(STYLES[meaning], text, { validateStream: false })
}

/** Colors the line prefixes that mark a kind of line, such as `error:`, `!` and `*`. */
export function paintLines(text: string, stream: NodeJS.WriteStream = process.stdout): string {
  return FIRST_WORDS.reduce(
    (painted, [pattern, meaning]) =>
      painted.replaceAll(pattern, (words) => paint(meaning, words, stream)),
    text,
  )
}

/** The colors of plain output: few, and the first sixteen, which every terminal theme adapts. */
import { Command } from 'commander'
import { styleText } from 'node:util'

/** What a text is, rather than how it looks. */
export type Meaning = 'problem' | 'notice' | 'success' | 'heading' | 'detail'

const STYLES = {
  problem: 'red',
  notice: 'cyan',
  success: 'green',
  heading: 'bold',
  detail: 'dim',
} as const

/** The words at the beginning of a line that have a color in the output of every command. */
const FIRST_WORDS: readonly (readonly [RegExp, Meaning])[] = [
  [/^(?:error|Warning|[A-Z]+_[A-Z_]+):/gm, 'problem'],
  [/^!(?= )/gm, 'problem'],
  [/^\*(?= )/gm, 'notice'],
  // "Usage:", and lines of a help that hold nothing but a title.
  [/^(?:Usage:|[A-Z][\w ]*:$)/gm, 'heading'],
]

// The rule of commander for its help: NO_COLOR, FORCE_COLOR, then whether the stream is a terminal.
const { getOutHasColors, getErrHasColors } = new Command().configureOutput()

/** Returns a text as it is to look on a stream: without codes in pipes and with NO_COLOR. */
export function paint(meaning: Meaning, text: string, stream: NodeJS.WriteStream): string {
  const hasColors = stream === process.stderr ? getErrHasColors : getOutHasColors
  if (hasColors?.() !== true) return text
  // The stream has been judged. Versions of Node.js differ in how they do it.
  return styleText(STYLES[meaning], text, { validateStream: false })
}

/** Colors the words at the beginning of lines that say what a line is: `error:`, `!`, `*`. */
export function paintLines(text: string, stream: NodeJS.WriteStream = process.stdout): string {
  return FIRST_WORDS.reduce(
    (painted, [pattern, meaning]) =>
      painted.replaceAll(pattern, (words) => paint(meaning, words, stream)),
    text,
  )
}

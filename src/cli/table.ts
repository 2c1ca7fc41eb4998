/** Prints rows as aligned columns. */
import { escapeText } from '../common/base/escape-text.ts'
import { paint } from './colors.ts'

/** A column's title and cell. A title that begins with `>` aligns its column to the right. */
export type Column<Row> = readonly [title: string, cell: (row: Row) => string | number | undefined]

/** Prints a table, omitting the columns for which no row has a value. */
export function printTable<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): void {
  const padded = columns
    .filter(([, cell]) => rows.some((row) => cell(row) !== undefined))
    .map(([title, cell]) => {
      const cells = [
        title.replace('>', ''),
        ...rows.map((row) => escapeText(`${cell(row) ?? '-'}`)),
      ]
      const width = cells.reduce((widest, { length }) => Math.max(widest, length), 0)
      return cells.map((one) => (title.startsWith('>') ? one.padStart(width) : one.padEnd(width)))
    })
  for (const line of padded[0]?.keys() ?? []) {
    const text = padded
      .map((cells) => cells[line])
      .join('  ')
      .trimEnd()
    console.log(line === 0 ? paint('heading', text, process.stdout) : text)
  }
}

/** Sortable, filterable tables. */
import type { ComponentChildren, VNode } from 'preact'
import { amount } from '../../problems/format.ts'
import { useChoice } from './choices.tsx'
import { Words } from './parts.tsx'

type Value = string | number | null | undefined

export interface Column<Row> {
  readonly title: string
  /** Returns the value by which the column sorts. */
  readonly value: (row: Row) => Value
  /** Renders the cell. By default, it shows `value`. */
  readonly show?: (row: Row) => ComponentChildren
  /**
   * Whether the column is numeric: right-aligned, sorted descending first, and ignored by the
   * filter.
   */
  readonly isMeasure?: boolean
}

export function measure<Row>(
  title: string,
  value: (row: Row) => number | null | undefined,
  format: (value: number | null | undefined, row: Row) => ComponentChildren = (one) => amount(one),
): Column<Row> {
  return { title, value, isMeasure: true, show: (row) => format(value(row), row) }
}

interface TableProps<Row> {
  /** The key under which the URL stores the table's sort order. */
  readonly name: string
  /** The name of the table's `Filter`. Default: `name`. */
  readonly filter?: string
  readonly columns: readonly Column<Row>[]
  /** The rows, in their default order. */
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string | number
  readonly isChosen?: (row: Row) => boolean
  /** Returns a text that replaces all but the row's first two cells. */
  readonly noteOf?: (row: Row) => string | undefined
}

export function Table<Row>(props: TableProps<Row>): VNode {
  const { name, columns, keyOf, isChosen, noteOf } = props
  const [order, setOrder] = useChoice(`${name}.sort`)
  const [filter] = useChoice(`${props.filter ?? name}.filter`)
  const sorted = columns.find(({ title }) => order === title || order === `-${title}`)
  const isDescending = order.startsWith('-')
  const texts = columns.filter(({ isMeasure }) => !isMeasure)
  const rows = props.rows.filter((row) =>
    matches(
      filter,
      texts.map(({ value }) => value(row)),
    ),
  )
  if (sorted) rows.sort((a, b) => compare(sorted.value(a), sorted.value(b), isDescending))
  /** Cycles through both sort directions. A third click restores the default order. */
  const sortBy = ({ title, isMeasure }: Column<Row>): void => {
    const steps = isMeasure ? [`-${title}`, title, ''] : [title, `-${title}`, '']
    setOrder(steps[(steps.indexOf(order) + 1) % steps.length] ?? '')
  }
  return (
    <table class="list">
      <thead>
        <tr>
          {columns.map((column) => (
            <th
              scope="col"
              class={column.isMeasure ? 'number' : ''}
              aria-sort={column !== sorted ? undefined : isDescending ? 'descending' : 'ascending'}
            >
              <button onClick={() => sortBy(column)}>{column.title}</button>
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => {
          const note = noteOf?.(row)
          return (
            <tr key={keyOf(row)} class={isChosen?.(row) ? 'chosen' : ''}>
              {columns
                .slice(0, note === undefined ? undefined : 2)
                .map(({ value, show, isMeasure }, index) => {
                  const content = show ? show(row) : <Words text={`${value(row) ?? '–'}`} />
                  if (index === 0) return <th scope="row">{content}</th>
                  return <td class={isMeasure ? 'number' : ''}>{content}</td>
                })}
              {note !== undefined && (
                <td colSpan={columns.length - 2} class="muted">
                  {note}
                </td>
              )}
            </tr>
          )
        })}
        {rows.length === 0 && (
          <tr>
            <td colSpan={columns.length} class="muted">
              Nothing matches “{filter}”.
            </td>
          </tr>
        )}
      </tbody>
    </table>
  )
}

export function Filter({ name }: { readonly name: string }): VNode {
  const [text, setText] = useChoice(`${name}.filter`)
  return (
    <input
      type="search"
      placeholder="Filter"
      aria-label={`Filter ${name}`}
      value={text}
      onInput={({ currentTarget }) => setText(currentTarget.value)}
    />
  )
}

/** Returns whether each word of a filter occurs in one of the values. */
export function matches(filter: string, values: readonly Value[]): boolean {
  const text = values.join(' ').toLowerCase()
  return filter
    .toLowerCase()
    .split(' ')
    .every((word) => text.includes(word))
}

/** Compares two cell values. Missing values come last in both directions. */
function compare(a: Value, b: Value, isDescending: boolean): number {
  if (a === null || a === undefined || b === null || b === undefined) {
    return Number(a === null || a === undefined) - Number(b === null || b === undefined)
  }
  const order =
    typeof a === 'number' && typeof b === 'number'
      ? a - b
      : `${a}`.localeCompare(`${b}`, 'en', { numeric: true })
  return isDescending ? -order : order
}

/**
 * The script of a failure's HTML page. It inserts values only through `textContent`, so none is
 * parsed as markup.
 */
export const PAGE_SCRIPT = String.raw`
const { rows, changes, pids } = JSON.parse(document.getElementById('data').textContent)
const byId = (id) => document.getElementById(id)
const make = (tag, className, textContent) => Object.assign(document.createElement(tag), { className, textContent })
const isObject = (value) => typeof value === 'object' && value !== null
let current = 0

function line(value) {
  if (!isObject(value)) return JSON.stringify(value)
  if (value.$undefined === true) return 'undefined'
  if (Array.isArray(value)) return '[' + value.map(line).join(', ') + ']'
  return '{' + Object.entries(value).map(([key, inner]) => key + ': ' + line(inner)).join(', ') + '}'
}

function block(value, indent = '') {
  if (typeof value === 'string' && indent === '') return value
  if (!isObject(value) || line(value).length + indent.length <= 56) return line(value)
  const isList = Array.isArray(value)
  const parts = Object.entries(value).map(([key, inner]) => indent + '  ' + (isList ? '' : key + ': ') + block(inner, indent + '  '))
  return (isList ? '[\n' : '{\n') + parts.join(',\n') + '\n' + indent + (isList ? ']' : '}')
}

function fieldsOf(value) {
  if (!isObject(value) || Array.isArray(value) || value.$undefined) return [line(value)]
  const fields = Object.entries(value).map(([key, inner]) => key + ': ' + line(inner))
  return fields.length === 0 ? ['empty'] : fields
}

function stateOf(pid, row) {
  const parts = new Map()
  for (const change of changes.slice(0, row?.changes ?? 0)) if (change.pid === pid) parts.set(change.part, change.value)
  return new Map([...parts].filter(([, value]) => value !== undefined).sort(([a], [b]) => (a < b ? -1 : 1)))
}

function showNode(pid) {
  const [now, before] = [stateOf(pid, rows[current]), stateOf(pid, rows[current - 1])]
  const parts = [...now].flatMap(([part, value]) => {
    const old = new Set(before.has(part) ? fieldsOf(before.get(part)) : [])
    return [make('h3', '', part), ...fieldsOf(value).map((text) => make('div', old.has(text) ? 'field' : 'field changed', text))]
  })
  byId('state-' + pid).replaceChildren(...(parts.length > 0 ? parts : [make('p', 'soft', 'Nothing saved or reported')]))
  byId('condition-' + pid).textContent = rows[current].conditions[pid] ?? ''
}

function show(step, scrolls = true) {
  current = Math.max(0, Math.min(rows.length - 1, step))
  const row = rows[current]
  for (const one of document.querySelectorAll('.on')) one.classList.remove('on')
  const selected = document.querySelector('[data-step="' + current + '"]')
  selected.classList.add('on')
  rows.forEach((other, at) => {
    if (at === current || other.source === current) document.querySelector('[data-arrow="' + at + '"]')?.classList.add('on')
  })
  if (scrolls) selected.scrollIntoView({ block: 'nearest' })
  byId('title').textContent = row.title
  byId('time').textContent = 'at ' + row.time + ' ms'
  byId('value').textContent = 'json' in row ? block(row.json) : ''
  byId('count').textContent = current + 1 + ' / ' + rows.length
  byId('slider').value = current
  byId('back').disabled = current === 0
  byId('next').disabled = current === rows.length - 1
  pids.forEach(showNode)
}

const nextCause = (way) => {
  let at = current + way
  while (rows[at]?.isCause === false) at += way
  return at
}
byId('back').onclick = () => show(current - 1)
byId('next').onclick = () => show(current + 1)
byId('slider').oninput = ({ target }) => show(Number(target.value))
byId('diagram').onclick = ({ target }) => {
  const step = target.closest('[data-step]')
  if (step) show(Number(step.dataset.step), false)
}
addEventListener('keydown', (event) => {
  const way = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1, End: Infinity, Home: -Infinity }[event.key]
  if (way === undefined || event.altKey || event.ctrlKey || event.metaKey) return
  event.preventDefault()
  show(event.shiftKey ? nextCause(way) : current + way)
})
// The last row is the violation.
show(rows.length - 1)
`

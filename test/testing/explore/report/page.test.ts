/** The rows, the diagram and the data of a failure's page. */
import { createHash } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { explore } from '../../../../src/testing/explore/explore.ts'
import type { StateChange } from '../../../../src/testing/explore/run/node-states.ts'
import { type Row, rowsOf, timeText } from '../../../../src/testing/explore/report/page-rows.ts'
import { renderPage } from '../../../../src/testing/explore/report/render-page.ts'
import { conditionsOf, renderSequence } from '../../../../src/testing/explore/report/sequence-diagram.ts'
import { storyOf } from '../../../../src/testing/explore/report/story.ts'
import { arrival, call, delivered, fault, hit, output, planOf, rounds, sent, timer } from '../events.ts'
import { RELAY } from '../relay.ts'

const violation = { check: 'quiet', detail: 'too loud', atMs: 500 }
const rowsFor = (events: readonly TraceEvent[], parts = '', changes: readonly StateChange[] = []) =>
  rowsOf(storyOf(planOf(parts), events, events).steps, changes, violation)
const wordsOf = (rows: readonly Row[]) => rows.slice(0, -1).map(({ label, title }) => [...label, title])
const change = (position: number, atMs: number, part: string, value: unknown, pid = 1) => ({ position, atMs, pid, part, value })

describe('the rows', () => {
  it('describe faults, timers, outputs, calls, commands and the violation', () => {
    const events = [fault(1, 'crash 2'), timer(2, 1), output(3, 1, { a: [1, 'b'], c: undefined }), call(4, 3, 'db.get', { result: 1 })]
    const rows = rowsFor(events, '5 command 2 put {"id":1}; 6 command 2 go')
    expect(wordsOf(rows)).toEqual([
      ['crash 2', '', 'Fault: crash 2'],
      ['', 'timer', 'A timer of node 1 fires'],
      ['output', '{a:[1, "b"] c:undefined}', 'Node 1 emits an output'],
      ['', 'db.get() returns 1', 'Node 3: db.get() returns 1'],
      ['command put', '{id:1}', 'Node 2 is sent the command put'],
      ['command go', '', 'Node 2 is sent the command go'],
    ])
    expect(rows.map(({ pids }) => pids)).toEqual([[2], [1], [1], [3], [2], [2], []])
    expect(rows.slice(3, 5).map(({ json }) => json)).toEqual([{ args: [], result: 1 }, { id: 1 }])
    expect(rows.at(-1)).toMatchObject({ kind: 'violation', atMs: 500, label: ['quiet', 'too loud'], title: 'The check "quiet" fails: too loud' })
  })

  it('lead from one send to its arrivals and its hits', () => {
    const [first, second] = [sent(1.25, 1, 2, { type: 'put', key: 'k' }), sent(1.25, 1, 3, { type: 'put', key: 'k' })]
    const rows = rowsFor([timer(1.25, 1), first, second, arrival(first), hit(second, 'drop next put 1>3'), sent(4, 2, 1, 'ok')])
    expect(wordsOf(rows)).toEqual([
      ['put', 'key:"k"', 'On a timer: Node 1 sends put to 2, 3'],
      ['', '', 'Node 2 receives put from 1, sent at 1.2 ms'],
      ['', 'dropped', 'put from 1 to 3 is dropped (drop next put 1>3)'],
      ['ok', '(to 1, does not arrive) ', 'Node 2 sends ok to 1, which does not arrive in time'],
    ])
    expect(rows.map(({ source }) => rows.indexOf(source!))).toEqual([-1, 0, 0, -1, -1])
    expect(rows[2]).toMatchObject({ kind: 'hit', pids: [3], fault: 'dropped' })
  })

  it('call only that copy of a send lost which neither arrives nor is hit', () => {
    const [one, other] = [sent(1, 1, 2, 'put'), sent(1, 1, 3, 'put')]
    for (const fate of [arrival(one), hit(one, 'drop next put')]) expect(rowsFor([one, other, fate])[0]?.title).toBe('Node 1 sends put to 2, 3, which does not arrive at 3')
  })

  it.each([[timer(1, 2)], [timer(0, 1)], [output(1, 1, 0)]])('have %o apart from a send of node 1 at 1 ms', (event) => {
    expect(rowsFor([event, ...delivered(1, 1, 2, 'put')])[1]?.title).toBe('Node 1 sends put to 2')
  })

  it.each<[unknown, object, string, unknown]>([
    [['put', 1], {}, '["put", 1]', ['put', 1]],
    [{ type: 'put' }, { headers: { a: 'b' } }, '', { msg: { type: 'put' }, headers: { a: 'b' } }],
    [undefined, { error: { code: 'NO', message: '' } }, 'code:"NO" message:""', { error: { code: 'NO', message: '' } }],
  ])('show the fields of %j with %j', (msg, more, fields, json) => {
    const [row] = rowsFor(delivered(1, 1, 2, msg, more))
    expect([row?.label[1], row?.json]).toEqual([fields, json])
  })

  it('name an envelope again if it arrives more than eight rows after its send', () => {
    const labelAfter = (count: number) => {
      const event = sent(2, 1, 2, 'put')
      return rowsFor([timer(1, 3), event, ...rounds(count, (atMs) => output(atMs, 3, atMs)), arrival(event, 99)]).at(-2)?.label
    }
    expect([7, 8].map(labelAfter)).toEqual([['', ''], ['put', 'from 1, sent at 2 ms']])
  })

  it('count what is folded', () => {
    const folded = '. 3 more like it follow, and are not drawn'
    expect(wordsOf(rowsFor(rounds(5, (atMs) => output(atMs, 1, 0))))[0]).toEqual(['output', '×3 more: 0', `Node 1 emits an output${folded}`])
    expect(wordsOf(rowsFor(rounds(5, (atMs) => delivered(atMs, 1, 2, 'a'))))[0]).toEqual(['a', '×3 more: ', `Node 1 sends a to 2${folded}`])
  })

  it('show what each save has changed', () => {
    const states = [{ a: 1, b: [2], c: 3 }, { a: 1, b: [4], d: 5 }, undefined, '9 bytes'].map((value) => change(0, 1, 'file', value))
    const rows = rowsFor([], '', [...states.slice(0, 1), change(0, 1, 'file', { a: 1 }, 2), ...states.slice(1)])
    expect(wordsOf(rows)).toEqual([
      ['saved', 'a:1 b:[2] c:3', 'Node 1 has saved file'],
      ['saved', 'a:1', 'Node 2 has saved file'],
      ['saved', 'b:[4] c:(removed) d:5', 'Node 1 has saved file'],
      ['loses', 'file', 'Node 1 loses file'],
      ['saved', '"9 bytes"', 'Node 1 has saved file'],
    ])
    expect(rows.map(({ changes }) => changes)).toEqual([1, 2, 3, 4, 5, 5])
  })

  it('put a save before the send or output that has waited for it, and after its cause', () => {
    const events = [...delivered(1, 1, 2, 'put'), output(3, 2, 'done')]
    const rows = rowsFor(events, '', [change(1, 1, 'a', 1), change(2, 2, 'b', 1), change(3, 3, 'c', 1)])
    expect(rows.map(({ kind }) => kind)).toEqual(['save', 'send', 'receive', 'save', 'save', 'output', 'violation'])
  })

  it('give a reported state to the step of its moment, or else to the next', () => {
    const rows = rowsFor([timer(1, 1), timer(9, 1)], '', [change(1, 1, 'reported', 1), change(1, 5, 'reported', 2)])
    expect(rows.map(({ changes }) => changes)).toEqual([1, 2, 2])
  })

  it('cut times to a tenth of a millisecond', () => {
    expect([7, 1.99, 0.7 + 0.1].map(timeText)).toEqual(['7', '1.9', '0.8'])
  })
})

describe('the diagram', () => {
  const row = (kind: Row['kind'], pids: number[], label: Row['label'], more: Partial<Row> = {}): Row =>
    ({ kind, atMs: 0, pids, label, title: '', changes: 0, ...more })
  const faults = (...texts: string[]) => texts.map((text) => row('fault', [], [text, ''], { fault: text }))
  const found = (rows: readonly Row[], pattern: RegExp) => [...renderSequence(rows, 2).body.matchAll(pattern)].map((match) => match.slice(1).join(' '))

  it('knows which nodes are down, paused or isolated', () => {
    const rows = faults('isolate 1,2', 'crash 1; pause 3', 'restart 1', 'isolate 2', 'resume 3', 'power-off 3', 'heal')
    expect(conditionsOf([row('hit', [1], ['', ''], { fault: 'dropped' }), ...rows])).toEqual([
      {},
      { 1: 'isolated', 2: 'isolated' },
      { 1: 'down', 2: 'isolated', 3: 'paused' },
      { 1: 'isolated', 2: 'isolated', 3: 'paused' },
      { 2: 'isolated', 3: 'paused' },
      { 2: 'isolated' },
      { 2: 'isolated', 3: 'down' },
      { 3: 'down' },
    ])
  })

  it('shades each outage from its fault to its end, or to the bottom', () => {
    const rows = faults('heal', 'pause 1', 'crash 2', 'crash 1', 'restart 2')
    expect(found(rows, /outage (\w+)" x="(\d+)" y="(\d+)" width="28" height="(\d+)"/g)).toEqual(['paused 259 39 44', 'down 677 61 44', 'down 259 83 33'])
  })

  it('marks a fault with a square on the line of each of its nodes', () => {
    expect(found([row('fault', [1, 2], ['isolate 1,2', ''])], /"mark" x="(\d+)" y="(\d+)" width="10" height="10"/g)).toEqual(['268 12', '686 12'])
  })

  it('grows with the number of nodes', () => {
    expect([6, 7].map((peers) => renderSequence([], peers).width)).toEqual([900, 974])
  })

  it('writes each time once, and marks a gap from 20 ms on', () => {
    const rows = [0, 19, 19.0625, 39.0625].map((atMs) => row('timer', [1], ['', 'timer'], { atMs }))
    expect(found(rows, /y="([\d.]+)" class="time[^>]*>([^<]*)/g)).toEqual(['58 +20', '16.5 0', '29.5 19', '73.5 39'])
  })

  it('writes a label on the left only if it needs that room, and cuts it to fit', () => {
    const labelOf = (pid: number, name: string, rest: string) => found([row('output', [pid], [name, rest])], /<text x="(\d+)"[^>]*"(label[^"]*)"><[^>]*>([^<]*)<\/tspan>([^<]*)/g)[0]
    const x = (count: number) => 'x'.repeat(count)
    expect(labelOf(2, 'a', x(23))).toBe(`703 label a  ${x(23)}`)
    expect(labelOf(2, 'a', x(24))).toBe(`679 label left a  ${x(24)}`)
    expect(labelOf(2, 'a', x(99))).toBe(`679 label left a  ${x(81)}…`)
    expect(labelOf(1, 'a', x(99))).toBe(`285 label a  ${x(80)}…`)
    expect(labelOf(1, x(99), 'b')).toBe(`285 label ${x(82)}… `)
    expect(labelOf(1, x(81), 'b')).toBe(`285 label ${x(81)} `)
    expect(labelOf(1, '<a>', '&')).toBe('285 label &lt;a&gt;  &amp;')
  })

  it('draws arrows to arrivals, crosses short of the receiver, and loops to the sender', () => {
    const source = row('send', [2], ['put', ''], { atMs: 20 })
    const after = { source, atMs: 20 }
    const rows = [source, row('receive', [1], ['', ''], after), row('hit', [1], ['', 'lost'], after), row('hit', [2], ['', 'lost'], after), row('violation', [], ['no', ''], { atMs: 21 })]
    const { heads, body } = renderSequence(rows, 2)
    expect(`${heads}\n${body}`.replaceAll(/(\/>|<\/text>)(?!\n|<\/)/g, '$1\n  ')).toMatchInlineSnapshot(`
      "<svg viewBox="0 0 900 36" id="heads"><text x="56" y="23" class="time">ms</text>
      <circle class="d0" cx="273" cy="18" r="6"/>
        <text x="285" y="23" class="head">node 1</text>
      <circle class="d1" cx="691" cy="18" r="6"/>
        <text x="703" y="23" class="head">node 2</text></svg>
      <svg viewBox="0 0 900 115" id="diagram" aria-label="Sequence diagram"><path class="life" d="M273 0V107"/>
      <path class="life" d="M691 0V107"/>
      <path class="gap" d="M64 15H892"/>
      <text x="56" y="19" class="time later">+20</text>

      <g class="arrow receive d1" data-arrow="1"><path class="line" d="M691 35Q657.6 52.5 273 52.5"/>
        <path class="tip" d="M-3 0l-9 -4v8z" transform="translate(273 52.5) rotate(180)"/></g>
      <g class="arrow hit d1" data-arrow="2"><path class="line" d="M691 35Q659.6 55 299 65.5"/>
        <path class="cross" d="M295 61.5l8 8m0 -8l-8 8"/></g>
      <g class="arrow hit d1" data-arrow="3"><path class="line" d="M691 35Q655 56.8 717 78.5"/>
        <path class="cross" d="M713 74.5l8 8m0 -8l-8 8"/></g>

      <g class="step send" data-step="0"><rect class="band" x="2" y="24" width="896" height="22" rx="4"/>
        <text x="56" y="39" class="time">20</text>
        <circle class="dot d1" cx="691" cy="35" r="4.5"/>
        <text x="703" y="39" class="label"><tspan class="name">put</tspan></text></g>
      <g class="step receive" data-step="1"><rect class="band" x="2" y="46" width="896" height="13" rx="4"/>
        <circle class="dot d0" cx="273" cy="52.5" r="3"/></g>
      <g class="step hit" data-step="2"><rect class="band" x="2" y="59" width="896" height="13" rx="4"/>
        <text x="265" y="69.5" class="label left"><tspan class="name"></tspan>lost</text></g>
      <g class="step hit" data-step="3"><rect class="band" x="2" y="72" width="896" height="13" rx="4"/>
        <text x="751" y="82.5" class="label"><tspan class="name"></tspan>lost</text></g>
      <g class="step violation" data-step="4"><rect class="band" x="2" y="85" width="896" height="22" rx="4"/>
        <text x="56" y="100" class="time">21</text>
        <text x="76" y="100" class="label"><tspan class="name">no</tspan></text></g></svg>"
    `)
  })
})

describe('the page', () => {
  const dataOf = (html: string) => JSON.parse(/<script id="data"[^>]*>(.*?)<\/script>/.exec(html)![1]!)
  const pageOf = (events: readonly TraceEvent[], text = 'text', changes: readonly StateChange[] = []) => {
    const plan = planOf('peers 2')
    return renderPage({ plan, violation: { check: text, detail: text, atMs: 9.25 }, story: storyOf(plan, events, events), changes, summary: text, replay: text })
  }

  it('has the data of each step, and a section for each node', () => {
    const html = pageOf([...delivered(1, 1, 2, 'put'), fault(3, 'crash 2')], 'no', [change(2, 2, 'reported', 7, 2)])
    const [json, conditions] = ['put', { 2: 'down' }]
    expect(dataOf(html)).toEqual({
      pids: [1, 2],
      changes: [{ pid: 2, part: 'reported', value: 7 }],
      rows: [
        { title: 'Node 1 sends put to 2', time: '1', json, changes: 0, conditions: {}, isCause: false },
        { title: 'Node 2 receives put from 1, sent at 1 ms', time: '2', json, changes: 1, source: 0, conditions: {}, isCause: false },
        { title: 'Fault: crash 2', time: '3', changes: 1, conditions, isCause: true },
        { title: 'The check "no" fails: no', time: '9.2', changes: 1, conditions, isCause: true },
      ],
    })
    expect(html.match(/id="(state|condition)-\d"| max="\d"/g)).toEqual([' max="3"', 'id="condition-1"', 'id="state-1"', 'id="condition-2"', 'id="state-2"'])
  })

  it('keeps text as text, and allows only its own script', () => {
    const html = pageOf([output(1, 1, '</script><img>')], '<img>')
    expect(html).not.toContain('<img')
    expect(dataOf(html).rows[0].json).toBe('</script><img>')
    const script = /<script>([^]*)<\/script>/.exec(html)![1]!
    expect(html).toContain(`script-src 'sha256-${createHash('sha256').update(script).digest('base64')}'`)
  })

  it('shows the last 2,000 moments, and says so', { tags: 'slow' }, () => {
    expect(pageOf(rounds(2_001, (atMs) => output(atMs, 1, atMs)))).toContain('<summary>text; the moment at 10 ms is not drawn</summary>')
  })

  it('of a search has its summary, its replay and the states of its nodes', async () => {
    const protocol: typeof RELAY.protocol = (node, local, commands) => (local.report(node.pid * 10), RELAY.protocol(node, local, commands))
    const { failure } = await explore({ scenario: { ...RELAY, faults: false, protocol }, shrink: false, progress: false, throwOnFailure: false })
    const html = failure!.toHtml()
    expect(html).toContain(`<summary>${`${failure}`.split('\n')[1]}</summary><code>${failure!.replay.replaceAll('"', '&quot;')}</code>`)
    expect(dataOf(html).changes).toEqual([1, 2].map((pid) => ({ pid, part: 'reported', value: pid * 10 })))
  })
})

/** Renders a failure as one self-contained HTML page. */
import { createHash } from 'node:crypto'
import { escapeXml } from '../../marbles/svg/text.ts'
import { nodeClass } from '../../marbles/svg/theme.ts'
import type { Violation } from '../../simulation/world.ts'
import type { StateChange } from '../run/node-states.ts'
import type { Plan } from '../shared/plan.ts'
import { type Row, rowsOf, timeText } from './page-rows.ts'
import { PAGE_SCRIPT } from './page-script.ts'
import { PAGE_STYLE } from './page-style.ts'
import { conditionsOf, renderSequence } from './sequence-diagram.ts'
import { type WaitingTime, shortened } from './shorten.ts'
import type { Story } from './story.ts'

/** Approximate limit on the distinct milliseconds to draw. Many more would make a browser slow. */
const MOMENTS_MAX = 2_000
const CAUSES: ReadonlySet<Row['kind']> = new Set(['fault', 'command', 'output', 'violation'])

/** What the page shows. */
export interface PageContent {
  readonly plan: Plan
  readonly violation: Violation
  readonly story: Story
  /** The period for which the check waited, if it is a liveness check. */
  readonly waiting?: WaitingTime | undefined
  readonly changes: readonly StateChange[]
  /** A line with the seed, and details such as the size of the failure. */
  readonly summary: string
  readonly replay: string
}

export function renderPage({
  plan,
  violation,
  story,
  waiting,
  changes,
  summary,
  replay,
}: PageContent): string {
  const { steps, omitted } = shortened(story.steps, MOMENTS_MAX, false, waiting)
  const rows = rowsOf(steps, changes, violation, story.steps)
  const { heads, body, width } = renderSequence(rows, plan.peers)
  const pids = Array.from({ length: plan.peers }, (_, index) => index + 1)
  const conditions = conditionsOf(rows)
  const indexes = new Map<Row | undefined, number>(rows.map((row, at) => [row, at]))
  const data = {
    pids,
    changes: changes.map(({ pid, part, value }) => ({ pid, part, value })),
    rows: rows.map((row, at) => ({
      title: row.title,
      time: timeText(row.atMs),
      json: row.json,
      changes: row.changes,
      source: indexes.get(row.source),
      conditions: conditions[at],
      isCause: CAUSES.has(row.kind),
    })),
  }
  const nodes = pids.map(
    (pid) =>
      `<section aria-label="node ${pid}"><span class="condition" id="condition-${pid}"></span>` +
      `<h2><span class="${nodeClass(pid)}">●</span> node ${pid}</h2><div id="state-${pid}"></div></section>`,
  )
  const hash = createHash('sha256').update(PAGE_SCRIPT).digest('base64')
  const check = escapeXml(violation.check)
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${hash}'">
<title>Failed: ${check}</title>
<style>${PAGE_STYLE}</style>
</head>
<body>
<header>
<h1><span>Failed:</span> ${check}</h1>
<p id="detail">${escapeXml(violation.detail)}</p>
<details><summary>${escapeXml(omitted === undefined ? summary : `${summary}; ${omitted}`)}</summary><code>${escapeXml(replay)}</code></details>
</header>
<main>
<div id="scroller" style="--width:${width}px"><div id="top">${heads}</div>
${body}</div>
<aside>
<nav><button id="back">Back</button><button id="next">Next</button><input id="slider" type="range" min="0" max="${rows.length - 1}" value="0" aria-label="Step"><span id="count" class="soft"></span></nav>
<p class="soft">The arrow keys step. With Shift, they go to the next fault, command or output.</p>
<section id="step" aria-label="step" aria-live="polite"><h2 id="title"></h2><p id="time" class="soft"></p><pre id="value"></pre></section>
<div id="nodes">${nodes.join('\n')}</div>
</aside>
</main>
<script id="data" type="application/json">${JSON.stringify(data).replaceAll('<', '\\u003c')}</script>
<script>${PAGE_SCRIPT}</script>
</body>
</html>
`
}

/** Draws charts as SVG that suits light and dark pages. */

export const BLUE = '#0b62a4'
export const RED = '#c2410c'
export const INK = '#1f2937'
export const FAINT = '#6b7280'
/** Colors of the light scheme as the picture writes them, and what readers with a dark one see. */
const DARK = {
  white: '#0d1117',
  [INK]: '#e6edf3',
  [FAINT]: '#9198a1',
  'rgb(11, 98, 164)': '#58a6ff',
  'rgb(194, 65, 12)': '#ff9c66',
  [BLUE]: '#58a6ff',
  [RED]: '#ff9c66',
}
export const FONT = 'system-ui, -apple-system, "Segoe UI", Helvetica, Arial, sans-serif'
const STYLE = { fontFamily: FONT, fontSize: '13px', color: INK, background: 'white' }

/**
 * Draws charts, one below another.
 *
 * @param charts functions that get the library Plot, and return the options of `Plot.plot`
 * @returns the text of an SVG file
 */
export async function drawCharts(title, ...charts) {
  const [Plot, { parseHTML }] = await Promise.all([
    import('@observablehq/plot'),
    import('linkedom'),
  ])
  const { document } = parseHTML('<!doctype html><html><body></body></html>')
  const drawn = charts.map((chart) => {
    const svg = Plot.plot({ document, style: STYLE, ...chart(Plot) })
    svg.setAttribute('xmlns', 'http://www.w3.org/2000/svg')
    // Some SVG readers ignore a background in a style.
    const paper = document.createElementNS('http://www.w3.org/2000/svg', 'rect')
    for (const [name, value] of Object.entries({ width: '100%', height: '100%', fill: 'white' }))
      paper.setAttribute(name, value)
    svg.insertBefore(paper, svg.querySelector('style')?.nextSibling ?? svg.firstChild)
    return svg
  })
  const svg = drawn.length === 1 ? drawn[0] : stack(document, drawn)
  svg.setAttribute('aria-label', title)
  return `${withDarkScheme(svg.outerHTML)}\n`
}

function stack(document, charts) {
  const svg = document.createElementNS('http://www.w3.org/2000/svg', 'svg')
  const width = Math.max(...charts.map((chart) => Number(chart.getAttribute('width'))))
  let height = 0
  for (const chart of charts) {
    chart.setAttribute('y', height)
    height += Number(chart.getAttribute('height'))
    svg.append(chart)
  }
  const size = { xmlns: 'http://www.w3.org/2000/svg', width, height }
  for (const [name, value] of Object.entries({ ...size, viewBox: `0 0 ${width} ${height}` }))
    svg.setAttribute(name, value)
  return svg
}

/** A rule of a style sheet wins over an attribute; `!important` wins over the style of the root. */
function withDarkScheme(text) {
  const rules = Object.entries(DARK).flatMap(([light, dark]) =>
    ['fill', 'stroke'].map((name) => `[${name}="${light}"]{${name}:${dark}}`),
  )
  const root = `svg{color:${DARK[INK]}!important;background:${DARK.white}!important}`
  const style = `<style>@media(prefers-color-scheme:dark){${root}${rules.join('')}}</style>`
  return text.replace(/<\/svg>$/, `${style}</svg>`)
}

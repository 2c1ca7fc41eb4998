/** The style sheet of a failure's HTML page, in the colors of the marble diagrams. */
import { COLORS, DARK, FAULT_COLORS, LIGHT, type Scheme } from '../../marbles/svg/theme.ts'

function variablesOf({ node, ...colors }: Scheme): string {
  const named = Object.entries(colors).map(([name, color]) => `--${name}:${color};`)
  return [...named, ...COLORS.map((color, at) => `--d${at}:${color[node]};`)].join('')
}

export const PAGE_STYLE = `
:root{color-scheme:light dark;${variablesOf(LIGHT)}--mono:ui-monospace,SFMono-Regular,Menlo,Consolas,"Liberation Mono",monospace}
@media(prefers-color-scheme:dark){:root{${variablesOf(DARK)}}}
${COLORS.map((_, at) => `.d${at}{color:var(--d${at});fill:currentColor}`).join('')}
*{box-sizing:border-box;margin:0}
body{height:100vh;display:flex;flex-direction:column;gap:12px;padding:16px 20px;background:var(--lane);color:var(--ink);font:13px/1.45 system-ui,sans-serif;font-variant-numeric:tabular-nums;overflow-wrap:anywhere}
h1{font-size:18px}h1 span{color:var(--error)}h2{font-size:14px}h3{font-size:11px;font-weight:500;color:var(--soft);margin-top:4px}
#detail{font:13px/1.5 var(--mono);margin:2px 0;max-height:4.5em;overflow:auto}
.soft,summary{color:var(--soft)}summary{cursor:pointer}
details code{display:block;padding:6px 0;font:12px/1.5 var(--mono);white-space:pre-wrap;user-select:all;max-height:8em;overflow:auto}
main{flex:1;min-height:0;display:grid;grid-template-columns:minmax(0,1fr) minmax(340px,32%);gap:12px}
#scroller,section{background:var(--panel);border:1px solid var(--frame);border-radius:8px}
#scroller{overflow:auto;scroll-padding:90px 0}
svg{display:block;width:100%;min-width:calc(var(--width)*.85);max-width:calc(var(--width)*1.15);margin:auto;font:12px var(--mono)}
#top{position:sticky;top:0;min-width:calc(var(--width)*.85);background:var(--panel);border-bottom:1px solid var(--frame)}
aside{display:flex;flex-direction:column;gap:8px;min-height:0}
section{padding:8px 12px}
#step{height:30%;min-height:130px;flex:none;overflow:auto}
#nodes{overflow:auto;display:flex;flex-direction:column;gap:8px}
nav{display:flex;gap:8px;align-items:center;white-space:nowrap}nav input{flex:1;min-width:0;accent-color:var(--d0)}
button{font:inherit;color:inherit;background:var(--panel);border:1px solid var(--frame);border-radius:6px;padding:4px 12px;cursor:pointer}
button:disabled{opacity:.4;cursor:default}
pre,.field{font:12px/1.5 var(--mono);white-space:pre-wrap}pre{margin-top:4px}
.field{padding:0 4px 0 20px;text-indent:-16px;border-radius:3px}
.changed{background:color-mix(in srgb,${FAULT_COLORS.slow} 28%,transparent)}
.condition{float:right;font-weight:600;color:var(--error)}
.head{font:600 13px system-ui,sans-serif;fill:var(--ink)}
.time{font-size:11px;fill:var(--soft);text-anchor:end}.later{font-style:italic;fill:var(--faint)}
.life{stroke:var(--frame);stroke-width:2}.gap{stroke:var(--frame);stroke-dasharray:2 5}
.outage{opacity:.22;fill:${FAULT_COLORS.dead}}.outage.isolated{opacity:.14;fill:${FAULT_COLORS.cut}}.outage.paused{fill:${FAULT_COLORS.slow}}
.arrow{opacity:.6}.line{fill:none;stroke:currentColor;stroke-width:1.3}.arrow.hit{opacity:.4}.hit .line{stroke-dasharray:4 4}
.cross{stroke:var(--error);stroke-width:2;fill:none}.arrow.on{opacity:1}.arrow.on .line{stroke-width:2.6}
.step{cursor:pointer}.band{fill:var(--d0);fill-opacity:0}.step:hover .band{fill-opacity:.06}.step.on .band{fill-opacity:.15}
.label{fill:var(--soft);stroke:var(--panel);stroke-width:3px;stroke-linejoin:round;paint-order:stroke}.left{text-anchor:end}
.name{font-weight:600;fill:var(--tone,var(--ink))}.mark{fill:var(--tone,var(--soft))}
.timer .dot{fill:var(--panel);stroke:currentColor}.timer .label,.hit .label{font-size:10px;fill:var(--faint)}
.fault,.failed,.violation{--tone:var(--error)}.command{--tone:${FAULT_COLORS.other}}.save{--tone:${FAULT_COLORS.slow}}.output{--tone:#2da44e}
.output .label,.command .label,.call .label,.peers .label,.failed .label,.violation .label{fill:var(--ink)}
.step.violation .band{fill:var(--error);fill-opacity:.12}
@media(max-width:900px){body{height:auto;padding:12px}main{display:flex;flex-direction:column}#scroller{height:55vh}#step{height:auto}}
`

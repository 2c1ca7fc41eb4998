/** `rx-cluster show`: draws a node's recording as a marble diagram. */
import { Command } from 'commander'
import { EXIT_HELP } from './exit-codes.ts'
import type { Recording } from '../node/recording/recording.ts'
import { renderRecordingTimeline } from './show/render-recording.ts'
import { readRecording } from './show/read-recording.ts'
import { renderRecordingSvg } from './show/recording-svg.ts'
import { contentToJson } from '../common/codec/json-envelope.ts'
import { integerParser } from './numbers.ts'
import { writeOutput } from './write-files.ts'
import { jsonLine } from '../common/base/escape-text.ts'

const COLUMNS_DEFAULT = 100
const COLUMNS_MIN = 40
const COLUMNS_MAX = 10_000
const LAST_DEFAULT = 200
const LAST_MAX = 10_000_000

const HELP = `
Examples:
  rx-cluster show node-1.jsonl
  rx-cluster show node-1.jsonl --last 1000 | less -S
  rx-cluster show node-1.jsonl --svg node-1.svg --last 20
  rx-cluster show node-1.jsonl --json | jq 'select(.type == "dead")'

To make a recording, run "rx-cluster up <config> <pid> --record <file>", or create a node with
{ recordEvents: 10_000 } and save renderRecording(node.recording()).

In the drawing, each character is one millisecond, and " 250ms " stands for 250 milliseconds
without an event. The lane "node 1" shows what node 1 sent and its dead letters; the lane
"peer 2" shows what node 1 received from node 2, and the state of the link between them.

To replay a recording against a protocol, use replayRecording from rx-cluster/testing.
${EXIT_HELP}`

interface ShowOptions {
  readonly svg?: string
  readonly json?: boolean
  readonly last: number
  readonly width?: number
}

/** Creates the command `show`. */
export function showCommand(): Command {
  return new Command('show')
    .description("draw a node's recording as a marble diagram")
    .argument('<recording>', 'path to the recording')
    .option('--json', 'print the events instead, one JSON object per line')
    .option('--svg <file>', 'write an SVG picture instead')
    .option(
      '--last <n>',
      'draw only the last n milliseconds that contain events',
      integerParser(1, LAST_MAX),
      LAST_DEFAULT,
    )
    .option(
      '--width <n>',
      'characters per line (default: the terminal width)',
      integerParser(COLUMNS_MIN, COLUMNS_MAX),
    )
    .addHelpText('after', HELP)
    .action(show)
}

async function show(path: string, { json, svg, last, width }: ShowOptions): Promise<void> {
  const recording = await readRecording(path)
  if (svg !== undefined) return writeOutput(svg, renderRecordingSvg(recording, last))
  const columns = width ?? Math.max(COLUMNS_MIN, process.stdout.columns ?? COLUMNS_DEFAULT)
  const lines =
    json === true ? eventLines(recording) : renderRecordingTimeline(recording, { columns, last })
  process.stdout.write(lines.map((line) => `${line}\n`).join(''))
}

function eventLines({ events }: Recording): readonly string[] {
  return events.map((event) => jsonLine('msg' in event ? contentToJson(event) : event))
}

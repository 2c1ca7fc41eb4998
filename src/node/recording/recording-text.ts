/** Writes and parses recordings as JSON Lines: a header, and then one line per event. */
import { isCount } from '../../common/base/fields.ts'
import { isTooDeep, jsonText } from '../../common/codec/json-message.ts'
import {
  PLAIN_DATA_VERSION,
  RECORDED_ERROR_REPLIES,
  RECORDED_EVENTS,
  RECORDING_FORMAT,
  RECORDING_VERSION,
  RecordingHeader,
} from './recording-codecs.ts'
import { contentFromJson, contentToJson } from '../../common/codec/json-envelope.ts'
import { type Rule, checkArgument } from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { DEFAULT_LIMITS } from '../../common/model/limits.ts'
import { migrateEvent, migrateHeader } from './version-1.ts'
import { checkRecording } from './check-recording.ts'
import type { NodeTraceEvent } from './trace-event.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Recording } from './recording.ts'
import { describeValue } from '../../common/base/describe-value.ts'
import { formatIssues } from '../../common/base/decode-issues.ts'
import { isLeft } from 'fp-ts/lib/Either.js'
import { isRecord } from '../config/strict-object.ts'
import { LINE_END } from '../../common/base/line-end.ts'

/** The limits of a recording that lacks them: the defaults of the releases that did not store them. */
const UNRECORDED = { maxStallMs: 0, callsAfterStall: 'send' } as const

const A_TEXT: Rule = {
  expected: "the text of a recording (readFileSync(path, 'utf8'))",
  accepts: (value) => typeof value === 'string',
}

const TAGGED = /\{"\$/

/** The most problems to report. A file with more is presumably not a recording at all. */
const PROBLEMS_MAX = 20

/**
 * Renders a recording as JSON lines, which `parseRecording` reads. Messages are preserved exactly.
 * A value that JSON cannot represent is written in a form such as `{ "$bytes": "…" }`, as in
 * `rx-cluster up --json`.
 *
 * @throws ClusterError `INVALID_ARGUMENT` if the argument is not a recording
 */
export function renderRecording(recording: Recording): string {
  checkRecording('renderRecording', recording)
  const { events, ...rest } = recording
  const header = {
    format: RECORDING_FORMAT,
    // Write the lowest version that can hold the events.
    version: events.some(hasTaggedData) ? RECORDING_VERSION : PLAIN_DATA_VERSION,
    ...rest,
    events: events.length,
  }
  const lines = events.map(({ pid: _pid, ...event }) => {
    return JSON.stringify('msg' in event ? contentToJson(event) : event)
  })
  return [JSON.stringify(header), ...lines, ''].join('\n')
}

function hasTaggedData(event: NodeTraceEvent): boolean {
  const data = 'msg' in event ? event.error?.data : undefined
  return data !== undefined && TAGGED.test(jsonText(data))
}

/**
 * Parses a recording written by this or any earlier release. Limits missing from the recording take
 * their defaults.
 *
 * @param text the output of `renderRecording`
 * @throws ClusterError `RECORDING_INVALID` if the text is not a recording, has an unsupported
 *   version, contains invalid lines or is truncated. The error lists up to 20 problems with their
 *   line numbers. `INVALID_ARGUMENT` if the argument is not a string
 */
export function parseRecording(text: string): Recording {
  checkArgument('parseRecording', 'text', text, A_TEXT)
  const lines = text.split(LINE_END)
  const isTruncated = lines.at(-1) !== ''
  if (!isTruncated) lines.pop()
  const { events: count, version, ...rest } = parseHeader(lines[0] ?? '')
  const problems: string[] = []
  const events: NodeTraceEvent[] = []
  for (let index = 1; index < lines.length && problems.length < PROBLEMS_MAX; index++) {
    const event = parseEvent(lines[index] as string, rest.pid, version)
    const truncated =
      isTruncated && index === lines.length - 1 ? ' (the file ends inside this line)' : ''
    if (isProblemList(event))
      problems.push(...event.map((one) => `line ${index + 1}: ${one}${truncated}`))
    else events.push(event)
  }
  const found = lines.length - 1
  if (found !== count) {
    const where = found < count ? 'the file is truncated: copy it again' : 'lines were added'
    const events = count === 1 ? '1 event' : `${count} events`
    problems.push(`expected ${events} after the first line, got ${found}: ${where}`)
  }
  if (problems.length > 0) throw invalidRecording(problems)
  const limits = { ...DEFAULT_LIMITS, ...UNRECORDED, ...rest.limits }
  return { ...rest, limits, startedAt: new Date(rest.startedAt), events }
}

/**
 * Parses the first line of a recording.
 *
 * @throws ClusterError `RECORDING_INVALID` if the line is not a valid header
 */
export function parseHeader(
  text: string,
): typeof RecordingHeader._A & { readonly version: number } {
  const line = text.replace(/^\uFEFF/, '')
  const json = parseJson(line)
  if (!isRecord(json) || json['format'] !== RECORDING_FORMAT) {
    throw invalidRecording([
      `line 1: expected {"format":"${RECORDING_FORMAT}",…}, got ${preview(line)}`,
    ])
  }
  const { format: _format, version, ...fields } = json
  if (!isCount(version) || version < 1 || version > RECORDING_VERSION) {
    const found = `line 1: version: expected 1 to ${RECORDING_VERSION}, got ${describeValue(version)}`
    throw invalidRecording([`${found}${versionHint(version)}`])
  }
  const rest = version === 1 ? migrateHeader(fields) : fields
  const decoded = RecordingHeader.decode(rest)
  if (isLeft(decoded))
    throw invalidRecording(
      formatIssues(decoded.left, { whole: 'it' }).map((one) => `line 1: ${one}`),
    )
  // Return the input instead of the decoded object, to preserve the order of its keys.
  return { ...(rest as typeof decoded.right), version }
}

function versionHint(version: unknown): string {
  const isNewer = typeof version === 'number' && version > RECORDING_VERSION
  return isNewer ? ': a newer rx-cluster wrote it; read it with that release' : ''
}

/** @returns the parsed event, or a list of problems if the line is invalid */
function parseEvent(line: string, pid: Pid, version: number): NodeTraceEvent | readonly string[] {
  const parsed = parseJson(line)
  if (!isRecord(parsed)) return [`expected an event as JSON, got ${preview(line)}`]
  if (isTooDeep(parsed)) return ['the message is nested too deeply']
  const json = version === 1 ? migrateEvent(parsed) : parsed
  const { type } = json
  const isKnown = typeof type === 'string' && Object.hasOwn(RECORDED_EVENTS, type)
  if (!isKnown) {
    const types = Object.keys(RECORDED_EVENTS).join(', ')
    return [`type: expected one of ${types}, got ${describeValue(type)}`]
  }
  const isErrorReply = Object.hasOwn(json, 'error') && Object.hasOwn(RECORDED_ERROR_REPLIES, type)
  const codecs = isErrorReply ? RECORDED_ERROR_REPLIES : RECORDED_EVENTS
  const decoded = codecs[type as keyof typeof codecs].decode(json)
  if (isLeft(decoded)) return formatIssues(decoded.left, { whole: 'it' })
  const { atMs, ...rest } = json as typeof decoded.right
  const event = { atMs, pid, ...rest }
  if (isErrorReply && version <= PLAIN_DATA_VERSION) {
    return { ...event, msg: undefined } as NodeTraceEvent
  }
  const hasContent = 'msg' in event || isErrorReply
  return (hasContent ? contentFromJson(event) : event) as NodeTraceEvent
}

function isProblemList(result: NodeTraceEvent | readonly string[]): result is readonly string[] {
  return Array.isArray(result)
}

/** Returns undefined for a line that is not JSON. */
function parseJson(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    return undefined
  }
}

function preview(line: string): string {
  return line === '' ? 'an empty line' : describeValue(line)
}

function invalidRecording(issues: readonly string[]): ClusterError {
  const listed = issues.slice(0, PROBLEMS_MAX)
  const message = `the recording cannot be read: ${listed.join('; ')}`
  return new ClusterError('RECORDING_INVALID', message, { issues: listed })
}

/** Generates a test that replays a recording. */

/**
 * Returns a test file for `node --test`. The recording is embedded only as ASCII string literals.
 */
export function replayTest(recording: string): string {
  const lines = recording.split('\n').map((line) => `    ${literal(line)},`)
  return `// Replays a node's recording. Run it with \`node --test\` in a project that has rx-cluster.
// This file contains the recorded messages in clear text.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseRecording } from 'rx-cluster'
import { replayRecording } from 'rx-cluster/testing'

// Set this to the node's code, (node) => Observable, to check what it sends as well.
const protocol = undefined

// Raft, the store and streams use channels that start with "rx/".
const ofApplication = ({ channel }) => !channel?.startsWith('rx/')
const differences = ({ missing, added }) => ({
  missing: missing.filter(ofApplication),
  added: added.filter(ofApplication),
})

test('the node behaves as recorded', () => {
  const { inbox, sends, trace } = replayRecording(recording(), protocol)
  assert.deepEqual(trace.filter(({ type }) => type === 'failed'), [])
  assert.deepEqual(differences(inbox), { missing: [], added: [] })
  if (protocol) assert.deepEqual(differences(sends), { missing: [], added: [] })
})

function recording() {
  const lines = [
${lines.join('\n')}
  ]
  return parseRecording(lines.join('\\n'))
}
`
}

function literal(text: string): string {
  const escaped = text
    .replace(/['\\]/g, '\\$&')
    .replace(/[^ -~]|</g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
  return `'${escaped}'`
}

/** Reads a recording from a file or a pipe. Rejects a large file early if its header is wrong. */
import { createReadStream, statSync } from 'node:fs'
import { type DecodedText, decodeUtf8 } from '../../common/base/decode-utf8.ts'
import { messageOf } from '../../common/base/thrown-text.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { RECORDING_FORMAT } from '../../node/recording/recording-codecs.ts'
import { parseHeader, parseRecording } from '../../node/recording/recording-text.ts'
import type { Recording } from '../../node/recording/recording.ts'
import { readLines } from '../../raft/backup/read-lines.ts'

/** The bytes to read before checking the first line: enough for a header with 100,000 peers. */
const START_BYTES = 16 * 1024 * 1024

/** @throws ClusterError `RECORDING_INVALID` */
export async function readRecording(path: string): Promise<Recording> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of readChunks(path)) {
    const endsStart = size <= START_BYTES && size + chunk.length > START_BYTES
    chunks.push(chunk)
    size += chunk.length
    // Check early only for a file. Abandoning a pipe would make its writer fail with EPIPE.
    if (endsStart && statSync(path, { throwIfNoEntry: false })?.isFile())
      await checkStart(path, Buffer.concat(chunks))
  }
  return parseText(path, decodeUtf8(Buffer.concat(chunks.splice(0))), parseRecording)
}

async function* readChunks(path: string): AsyncGenerator<Buffer> {
  try {
    yield* createReadStream(path)
  } catch (cause) {
    const reason = messageOf(cause)
    const message = `cannot read ${path}: ${reason}; check the path and the file's permissions`
    throw new ClusterError('RECORDING_INVALID', message, { cause })
  }
}

async function checkStart(path: string, start: Buffer): Promise<void> {
  const { value: line } = await readLines([start], START_BYTES).next()
  // Headers have no size limit, so keep reading if an unfinished line names the recording format.
  const mayBeLongHeader = line?.text === undefined && start.includes(`"${RECORDING_FORMAT}"`)
  if (line !== undefined && !mayBeLongHeader) parseText(path, line, parseHeader)
}

function parseText<T>(path: string, { text, problem }: DecodedText, parse: (text: string) => T): T {
  if (text === undefined) {
    throw new ClusterError('RECORDING_INVALID', `${path} is not a recording`, { issues: [problem] })
  }
  try {
    return parse(text)
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    const { code, issues } = error
    throw new ClusterError(code, `${path} is not a recording`, { issues, cause: error })
  }
}

/** Checks that an argument is a recording. */
import { type Rule, checkArgument } from '../../common/model/check-arguments.ts'
import { isRecord } from '../config/strict-object.ts'

const A_RECORDING: Rule = {
  expected: 'a recording from node.recording() (with recordEvents above 0) or parseRecording(text)',
  accepts: (value) =>
    isRecord(value) && ['events', 'peers'].every((field) => Array.isArray(value[field])),
}

/**
 * Throws unless `recording` looks like a recording.
 *
 * @param call the calling function's name, for the error message
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkRecording(call: string, recording: unknown): void {
  checkArgument(call, 'recording', recording, A_RECORDING)
}

/** Known mistakes in the session layer, as edits of the sources. `deliveryScenario` finds them. */
import type { Edit } from '../../raft/consensus/edited-copy.ts'

const ANSWERS = 'node/protocol/link/answers'

/** The edits of bugs by their names. */
export const DELIVERY_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'a new session that an earlier process takes for its old one': [
    [ANSWERS, 'if (!sameRecord && report.received > 0)', 'if (sameRecord && !sameRecord)'],
  ],
  'a receiver known by its address, not by its process': [
    [ANSWERS, 'receiver?.incarnation === frame.incarnation &&', 'receiver !== undefined &&'],
  ],
  'an end that does not say which replies were taken early': [
    [
      'node/protocol/receiver/acks',
      '    sendTaken(receiver, session, effects)\n    const reports',
      '    const reports',
    ],
  ],
  'entries in doubt that count as not delivered': [
    [
      'node/protocol/session/entries',
      "return inDoubt?.has(entry) === true ? 'unknown' : 'not-delivered'",
      "return 'not-delivered'",
    ],
  ],
  'a window that replies taken early never give back': [
    [
      'node/protocol/session/settlement',
      '    if (index < takenOfWritten) session.writtenBytes -= sizeOf(entry)\n',
      '',
    ],
  ],
  'an end that reports entries as delivered which the inbox still has': [
    [
      'node/protocol/receiver/acks',
      'append(reports, sessionReport(session, 0, 0))',
      'append(reports, sessionReport({ ...session, settled: session.received }, 0, 0))',
    ],
  ],
}

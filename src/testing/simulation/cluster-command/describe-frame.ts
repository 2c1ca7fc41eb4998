/** Describes frames of the link protocol, as marble tests show them. */
import type { SequenceRange, SessionReport, WireFrame } from '../../../node/protocol/wire/frames.ts'

/**
 * Describes a frame without its sender and receiver, because the marble diagram already shows them.
 */
export function describeFrame(frame: WireFrame): string {
  switch (frame.type) {
    case 'hello':
    case 'join':
      return frame.type.toUpperCase()
    case 'welcome':
      return `WELCOME${describeReports(frame.sessions)}`
    case 'refused':
      return `REFUSED${frame.pids.map((pid) => ` ${pid}`).join('')}: ${frame.reason}`
    case 'data': {
      const batches = frame.batches.map(({ first, count, epoch, acknowledges }) => {
        const range = describeRange({ first, last: first + count - 1 })
        const ack = acknowledges === undefined ? '' : ` + ACK ${acknowledges.settled}`
        return `${range}${describeEpoch(epoch)}${ack}`
      })
      return `DATA ${batches.join(', ')}`
    }
    case 'ack':
      return `ACK${describeReports(frame.sessions)}`
    case 'taken':
      return `TAKEN ${frame.ranges.map(describeRange).join(', ')}${describeEpoch(frame.epoch)}`
    case 'bye':
      return `BYE${describeReports(frame.sessions)}`
    case 'challenge':
    case 'proof':
    case 'leave':
    case 'members':
    case 'ping':
    case 'pong':
      return frame.type.toUpperCase()
  }
}

function describeReports(sessions: readonly SessionReport[]): string {
  return sessions
    .map(({ settled, gap, credit, epoch }) => {
      const flags = `${gap ? ' gap' : ''}${credit === 0 ? ' no credit' : ''}`
      return ` ${settled}${flags}${describeEpoch(epoch)}`
    })
    .join(',')
}

function describeRange({ first, last }: SequenceRange): string {
  return first === last ? `${first}` : `${first}-${last}`
}

function describeEpoch(epoch: number): string {
  return epoch === 1 ? '' : ` of session ${epoch}`
}

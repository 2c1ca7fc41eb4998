/** Gives each listener its own copy of a message. */
import type { Bytes, CellCodec } from '../association/cells.ts'
import { copyOfFlat, isFlat } from '../flat-value.ts'
import type { TopicMessage } from './topic-carrier.ts'

/**
 * Returns a function that makes one copy of a message. The original must go to the last listener,
 * so that no other can change it before it is copied.
 *
 * @param cell the encoded message, whose third field is the value
 */
export function copierOf(message: TopicMessage, cell: Bytes, codec: CellCodec): () => TopicMessage {
  const { pid, incarnation, msgId, subject, headers } = message
  const isQuick = isFlat(message.msg)
  return () => {
    const msg = isQuick ? copyOfFlat(message.msg) : (codec.decode(cell) as unknown[])[2]
    const copy = { pid, incarnation, msgId, subject, msg }
    return headers === undefined ? copy : { headers: { ...headers }, ...copy }
  }
}

/** Gives each listener its own copy of a message. */
import type { Bytes, CellCodec } from '../association/cells.ts'
import { copyOfFlat, isFlat } from '../flat-value.ts'
import type { TopicMessage } from './topic-carrier.ts'
import { fieldsOf, valueIn } from './topic-cell.ts'

/**
 * Returns a function that makes one copy of a message. The original must go to the last listener,
 * so that no other can change it before it is copied.
 *
 * @param cell the encoded message
 */
export function copierOf(message: TopicMessage, cell: Bytes, codec: CellCodec): () => TopicMessage {
  const { pid, incarnation, msgId, subject, headers } = message
  const isQuick = isFlat(message.msg)
  return () => {
    const msg = isQuick ? copyOfFlat(message.msg) : valueIn(fieldsOf(codec, cell))
    const copy = { pid, incarnation, msgId, subject, msg }
    return headers === undefined ? copy : { headers: { ...headers }, ...copy }
  }
}

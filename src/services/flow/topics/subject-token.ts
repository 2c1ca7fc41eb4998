/** Escapes arbitrary text for use as one token of a subject. */
import { createHash } from 'node:crypto'
import { A_STRING, checkArgument } from '../../../common/model/check-arguments.ts'

/** The maximum size of a token. Two such tokens fit in a subject, along with a few short ones. */
const TOKEN_BYTES_MAX = 100
const ESCAPED = /[\s.*>%]|\p{Surrogate}/gu

/**
 * Turns any text into one token of a subject. Different texts give different tokens, and none is a
 * wildcard, so a user's input cannot reach other subjects.
 *
 *     listen(node, Chat, `room.${subjectToken('Q&A 2.0')}`) // room.Q&A%20;2%2e;0
 *
 * White space, `.`, `*`, `>` and `%` are escaped. A token that would exceed 100 bytes is replaced by
 * a hash, so send the text in the message if listeners need it.
 *
 * @throws ClusterError `INVALID_ARGUMENT` if the text is not a string
 */
export function subjectToken(text: string): string {
  checkArgument('subjectToken', 'text', text, A_STRING)
  const token = text.replace(ESCAPED, (one) => `%${one.charCodeAt(0).toString(16)};`) || '%'
  if (Buffer.byteLength(token) <= TOKEN_BYTES_MAX) return token
  return `%%${createHash('sha256').update(token).digest('base64url')}`
}

/** The operator `byType`. */
import { type OperatorFunction, filter } from 'rxjs'
import { A_STRING, checkArgument } from '../common/model/check-arguments.ts'
import { warnOnce } from './internal/warn-once.ts'

type Fields = Readonly<Record<string, unknown>>

/**
 * Other common names for a union's discriminant field. A message without `type` causes a warning if
 * one of these fields has a wanted value.
 */
const OTHER_TAGS = ['kind', 'tag', '_tag']

/**
 * Keeps the envelopes whose message has one of the given values in its field `type`, and narrows
 * the type of the message.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(decodeMessage(z.union([Vote, z.string()])), byType('vote'))
 *   .subscribe(({ msg }) => console.log(msg.term))
 * ```
 *
 * ```marbles
 * # votes pass, and other messages are dropped
 * byType vote
 * source  -a-b-c-d-|
 * a = 2: {"type":"vote","term":1}
 * b = 3: {"type":"ask"}
 * c = 3: "vote"
 * d = 4: {"type":"vote","term":2}
 * ----
 * result  -a-----d-|
 * ```
 *
 * If the messages are a union, a name that none of its members has is a compile error. No other
 * field is checked, so an `unknown` message becomes `{ type }`. Completion and errors pass through.
 *
 * @param types the values of `type` to keep, at least one
 * @see {@link decodeMessage} checks a whole message against a schema.
 */
export function byType<
  E extends { readonly msg: unknown },
  const Type extends (unknown extends E['msg']
    ? string
    : Extract<E['msg'], { readonly type: string }>['type']),
>(
  ...types: readonly [Type, ...Type[]]
): OperatorFunction<
  E,
  E & { readonly msg: Exclude<E['msg'], string | number | boolean> & { readonly type: Type } }
> {
  for (let index = 0; index < Math.max(1, types.length); index++)
    checkArgument('byType', `types[${index}]`, types[index], A_STRING)
  const kept = new Set<unknown>(types)
  const isKept = ({ msg }: E): boolean => {
    const fields = msg as Fields | null | undefined
    const type = fields?.['type']
    if (type === undefined && fields && typeof fields === 'object') warnOfOtherTag(fields, kept)
    return kept.has(type)
  }
  return filter(isKept) as OperatorFunction<E, never>
}

function warnOfOtherTag(fields: Fields, kept: ReadonlySet<unknown>): void {
  // Read the property descriptor, because a getter could throw and end the stream.
  const valueOf = (tag: string): unknown => Object.getOwnPropertyDescriptor(fields, tag)?.value
  const tag = OTHER_TAGS.find((one) => kept.has(valueOf(one)))
  if (tag === undefined) return
  warnOnce(
    `byType has dropped a message that has its name in "${tag}", and not in "type": ` +
      `rename that field, or use filter(({ msg }) => msg.${tag} === name)`,
  )
}

/** A typed outbox takes the encoded form of a message. */
import * as t from 'io-ts'
import * as C from 'io-ts/lib/Codec.js'
import { type AnySchema, type InputOf, type Mailbox, type OutputOf, typed } from 'rx-cluster'
import type { ZodType } from 'zod'

declare const node: Mailbox
declare const IsoType: t.Type<Date, string>
declare const IsoCodec: C.Codec<unknown, string, Date>
const decoded = { at: new Date() }

const AsType = t.type({ at: IsoType })
typed(node, AsType).outbox.next({ pid: 2, msg: AsType.encode(decoded) })
// @ts-expect-error
typed(node, AsType).outbox.next({ pid: 2, msg: decoded })

const AsCodec = C.struct({ at: IsoCodec })
typed(node, AsCodec).outbox.next({ pid: 2, msg: AsCodec.encode(decoded) })
typed(node, AsCodec).deliver({ pid: 2, msg: AsCodec.encode(decoded) })
// @ts-expect-error
typed(node, AsCodec).outbox.next({ pid: 2, msg: { at: 1 } })

// Released programs rely on these.
export const same: Mailbox<typeof decoded, typeof decoded> = typed(node, AsCodec)
export const read = (msg: InputOf<typeof AsCodec>): Date => msg.at
export const ofSchema = <S extends AnySchema>(schema: S): Mailbox<OutputOf<S>, InputOf<S>> => typed(node, schema)
export function orFake<S extends AnySchema>(schema: S, fake: Mailbox<OutputOf<S>, InputOf<S>>) {
  const mailbox = typed(node, schema)
  return fake satisfies typeof mailbox
}
export const explicit = typed<typeof AsType>(node, AsType)
export const ofType = <A>(type: t.Type<A>): Mailbox<A, A> => typed(node, type)
export const wrapper: typeof typed = <S extends AnySchema>(mailbox: Mailbox, schema: S) => typed(mailbox, schema)
export const declared: typeof typed = <S extends AnySchema>(_: Mailbox, schema: S): Mailbox<OutputOf<S>, InputOf<S>> => ofSchema(schema)
const plain = typed(node, C.struct({ id: C.number }))
export const fake = (given: Mailbox<{ id: number }, { id: number }>): typeof plain => given
export function orZodFake<S extends ZodType>(schema: S, given: Mailbox<OutputOf<S>, InputOf<S>>) {
  const mailbox = typed(node, schema)
  return given satisfies typeof mailbox
}
const ofMixed = <S extends t.Mixed>(schema: S) => typed(node, schema)
// @ts-expect-error
ofMixed(AsType).outbox.next({ pid: 2, msg: 'wrong' })
// @ts-expect-error
export const ofText: Mailbox<typeof decoded, string> = typed(node, AsType)
export function orTypeFake<S extends t.Mixed>(schema: S, given: Mailbox<OutputOf<S>, InputOf<S>>) {
  const mailbox = typed(node, schema)
  return given satisfies typeof mailbox
}

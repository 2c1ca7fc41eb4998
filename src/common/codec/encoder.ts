/** Encodes messages as MessagePack, and checks every value in the same pass. */
import { EXT_BIGINT, EXT_UNDEFINED } from './extensions.ts'
import { DEPTH_MAX } from './limits.ts'
import type { BinaryTaker, EncodedMessage } from '../ports/codec.ts'
import { MessageWriter } from './message-writer.ts'
import { encodeDate } from './timestamp.ts'
import { isDetached } from '../base/is-detached.ts'
import { isEncodableBigint } from './encodable.ts'
import { intrinsicLength, kindIn } from './object-kind.ts'
import { Refusal, standIn } from './stand-in.ts'

/** Thrown for a value that cannot be encoded. The caller finds its path with a second walk. */
export const NOT_ENCODABLE = Symbol('not encodable')

const EMPTY_OBJECT = {}

/** Encodes one message at a time. */
export class MessageEncoder {
  /** See `MessagePackOptions.converts`. */
  readonly converts: boolean
  readonly #writer = new MessageWriter()
  readonly #maxValues: number
  #values = 0
  #binaries: BinaryTaker | undefined

  /** @param maxValues the largest number of keys and values of a message */
  constructor(maxValues: number, converts: boolean) {
    this.converts = converts
    this.#maxValues = maxValues
  }

  /**
   * @param headroom bytes left free in front
   * @param binaries takes contents that the encoded message shall lack
   * @param receiver who may read the memory of a large message, also when it is reused
   * @throws NOT_ENCODABLE, or the error of a getter
   */
  encode(
    msg: unknown,
    headroom: number,
    binaries: BinaryTaker | undefined,
    receiver: number,
  ): EncodedMessage {
    const writer = this.#writer
    this.#values = 1
    this.#binaries = binaries
    writer.begin(headroom, receiver)
    try {
      this.#value(msg, 0)
      return writer.finish(this.#values)
    } catch (error) {
      writer.abandon()
      throw error
    } finally {
      this.#binaries = undefined
    }
  }

  /** Takes back the memory of a large message. */
  recycle(memory: Uint8Array): void {
    this.#writer.recycle(memory)
  }

  #value(value: unknown, depth: number): void {
    switch (typeof value) {
      case 'string':
        if (!this.#writer.text(value)) this.#text(this.converts ? value.toWellFormed() : value)
        return
      case 'number':
        this.#writer.number(value)
        return
      case 'boolean':
        this.#writer.byte(value ? 0xc3 : 0xc2)
        return
      case 'object':
        if (value === null) this.#writer.byte(0xc0)
        else this.#object(value, depth)
        return
      case 'undefined':
        this.#writer.byte(0xd4)
        this.#writer.byte(EXT_UNDEFINED)
        this.#writer.byte(0)
        return
      case 'bigint':
        this.#bigint(value)
        return
      default:
        throw NOT_ENCODABLE
    }
  }

  #object(value: object, depth: number): void {
    // Reading the prototype is a call into V8's runtime, and takes as long as a short array.
    if (Array.isArray(value) && value.constructor === Array) return this.#array(value, depth)
    const prototype: unknown = Object.getPrototypeOf(value)
    if (prototype === Object.prototype || prototype === null) {
      this.#map(value as Readonly<Record<string, unknown>>, depth)
    } else if (prototype === Array.prototype && Array.isArray(value)) {
      this.#array(value, depth)
    } else if (prototype === Uint8Array.prototype || prototype === Buffer.prototype) {
      this.#binary(value as Uint8Array)
    } else if (prototype === Date.prototype) {
      // Throws for an object that only inherits from Date.
      const bytes = encodeDate(Date.prototype.getTime.call(value))
      this.#writer.bytes(bytes, bytes.length)
    } else {
      this.#foreign(value, depth)
    }
  }

  #foreign(value: object, depth: number): void {
    switch (kindIn(value, this.converts)) {
      case 'map':
        if (Object.getOwnPropertySymbols(value).length > 0) throw NOT_ENCODABLE
        return this.#ownKeys(value as Readonly<Record<string, unknown>>, depth)
      case 'array':
        return this.#array(value as readonly unknown[], depth)
      case 'bytes':
        return this.#binary(value as Uint8Array)
      case 'date': {
        const bytes = encodeDate(Date.prototype.getTime.call(value))
        return this.#writer.bytes(bytes, bytes.length)
      }
      default: {
        if (!this.converts) throw NOT_ENCODABLE
        const plain = standIn(value)
        if (plain instanceof Refusal) throw NOT_ENCODABLE
        return this.#value(plain, depth)
      }
    }
  }

  #map(map: Readonly<Record<string, unknown>>, depth: number): void {
    if (Object.getOwnPropertySymbols(map).length > 0) throw NOT_ENCODABLE
    // `for in` is four times as fast as a loop over `Object.keys`. It also visits inherited keys,
    // so it must not be used once a program has added keys to `Object.prototype`.
    for (const _ in EMPTY_OBJECT) return this.#ownKeys(map, depth)
    let count = 0
    for (const _ in map) count++
    this.#enter(depth, count * 2)
    this.#writer.header(count, 0x80, 15, 0xde)
    for (const key in map) {
      // `Object.assign` in a receiver would set the prototype.
      if (key === '__proto__' || count-- === 0) throw NOT_ENCODABLE
      this.#text(key)
      this.#value(map[key], depth + 1)
    }
    // A getter has removed a key of its own object.
    if (count !== 0) throw NOT_ENCODABLE
  }

  #ownKeys(map: Readonly<Record<string, unknown>>, depth: number): void {
    const keys = Object.keys(map)
    this.#enter(depth, keys.length * 2)
    this.#writer.header(keys.length, 0x80, 15, 0xde)
    for (const key of keys) {
      if (key === '__proto__') throw NOT_ENCODABLE
      this.#text(key)
      this.#value(map[key], depth + 1)
    }
  }

  #array(array: readonly unknown[], depth: number): void {
    const { length } = array
    this.#enter(depth, length)
    this.#writer.header(length, 0x90, 15, 0xdc)
    for (let index = 0; index < length; index++) {
      const value = array[index]
      if (value === undefined && !(index in array)) throw NOT_ENCODABLE
      this.#value(value, depth + 1)
    }
  }

  /** Counts the keys and values of an array or an object, before they are written. */
  #enter(depth: number, values: number): void {
    this.#values += values
    if (depth >= DEPTH_MAX || this.#values > this.#maxValues) throw NOT_ENCODABLE
  }

  /** A safe integer gets an extension, or it would decode to a number. */
  #bigint(value: bigint): void {
    if (!isEncodableBigint(value)) throw NOT_ENCODABLE
    const isSafe = value >= Number.MIN_SAFE_INTEGER && value <= Number.MAX_SAFE_INTEGER
    if (isSafe) {
      this.#writer.byte(0xd7)
      this.#writer.byte(EXT_BIGINT)
    } else {
      this.#writer.byte(value < 0 ? 0xd3 : 0xcf)
    }
    this.#writer.int64(value)
  }

  #text(text: string): void {
    if (!this.#writer.text(text)) throw NOT_ENCODABLE
  }

  #binary(bytes: Uint8Array): void {
    const length = intrinsicLength(bytes)
    if (length === 0 && isDetached(bytes.buffer)) throw NOT_ENCODABLE
    if (length < 0x100) {
      this.#writer.byte(0xc4)
      this.#writer.byte(length)
    } else this.#writer.sizedHeader(length, 0xc5)
    if (this.#binaries?.take(bytes, length, this.#writer.length) === true) return
    this.#writer.bytes(bytes, length)
  }
}

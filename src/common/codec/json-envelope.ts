/**
 * Converts the content of envelopes to JSON, for recordings and `rx-cluster up --json`, and to
 * text.
 */
import { isObject } from '../base/fields.ts'
import type { Envelope } from '../model/envelope.ts'
import { fromJson, jsonText, toJson } from './json-message.ts'

/** The content fields of an envelope, or of a recorded event about an envelope. */
type Content = Pick<Envelope, 'headers' | 'error' | 'msg'>

/**
 * Converts the `msg` of an envelope or event to JSON. For an error reply, which has no `msg`,
 * converts its `error` instead.
 */
export function contentToJson<E extends Content>(envelope: E): Omit<E, 'msg'> & { msg?: unknown } {
  const { msg, ...rest } = envelope
  const { error } = envelope
  if (error === undefined) return { ...rest, msg: toJson(msg) }
  return { ...rest, error: mapData(error, toJson) }
}

/** The inverse of `contentToJson`. In an error reply, `msg` is undefined. */
export function contentFromJson<E extends { readonly msg?: unknown; readonly error?: unknown }>(
  json: E,
): Omit<E, 'msg'> & { readonly msg: unknown } {
  if (json.error === undefined) return { ...json, msg: fromJson(json.msg) }
  return { ...json, error: mapData(json.error, fromJson), msg: undefined }
}

/** Converts the `data` of an error. Its other fields are already plain JSON. */
function mapData(error: unknown, convert: (data: unknown) => unknown): unknown {
  const hasData = isObject(error) && error['data'] !== undefined
  return hasData ? { ...error, data: convert(error['data']) } : error
}

/**
 * Writes the content as marble tests do: `"hi"`, `"hi" with {"trace":"1"}`, or
 * `error {"code":"FULL","message":"later"}`. Different contents have different texts.
 */
export function contentText({ msg, error, headers }: Content): string {
  const body =
    error === undefined ? jsonText(msg) : `error ${JSON.stringify(mapData(error, toJson))}`
  return body + headersText(headers)
}

/** Formats headers as marble tests do, with a leading space. Returns '' if there are none. */
export function headersText(headers: Content['headers']): string {
  const isEmpty = headers === undefined || Object.keys(headers).length === 0
  return isEmpty ? '' : ` with ${JSON.stringify(headers)}`
}

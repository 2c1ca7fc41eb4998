/** The content of envelopes as JSON, for recordings and `rx-cluster up --json`, and as text. */
import { isObject } from '../base/fields.ts'
import type { Envelope } from '../model/envelope.ts'
import { fromJson, jsonText, toJson } from './json-message.ts'

/** What an envelope, or the event of one, says. */
type Content = Pick<Envelope, 'headers' | 'error' | 'msg'>

/** Converts `msg` of an envelope, or of its event. An error reply has none, but its `error`. */
export function contentToJson<E extends Content>(envelope: E): Omit<E, 'msg'> & { msg?: unknown } {
  const { msg, ...rest } = envelope
  const { error } = envelope
  if (error === undefined) return { ...rest, msg: toJson(msg) }
  return { ...rest, error: mapData(error, toJson) }
}

/** Converts `msg` or the `data` of an error back; `msg` is undefined in an error reply. */
export function contentFromJson<E extends { readonly msg?: unknown; readonly error?: unknown }>(
  json: E,
): Omit<E, 'msg'> & { readonly msg: unknown } {
  if (json.error === undefined) return { ...json, msg: fromJson(json.msg) }
  return { ...json, error: mapData(json.error, fromJson), msg: undefined }
}

/** The other fields of an error are texts and finite numbers. */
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

/** Writes headers as marble tests do, with a blank in front; empty for none. */
export function headersText(headers: Content['headers']): string {
  const isEmpty = headers === undefined || Object.keys(headers).length === 0
  return isEmpty ? '' : ` with ${JSON.stringify(headers)}`
}

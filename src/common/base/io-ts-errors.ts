/** Inspects io-ts codecs, and the errors of `io-ts/Decoder`, by duck typing. */
import { describeValue } from './describe-value.ts'
import { isObject } from './fields.ts'

/** The tags of codecs that wrap another codec without adding a key to the path. */
const WRAPPER_TAGS = new Set(['ExactType', 'ReadonlyType', 'RefinementType', 'RecursiveType'])

/** A validation error, with the path of the invalid value. */
export interface PathIssue {
  readonly path: readonly unknown[]
  readonly message: string
}

/** Unwraps a codec from wrappers such as `exact` and `readonly`. */
export function innerCodec(codec: unknown): Readonly<Record<string, unknown>> {
  let inner = codec
  while (isObject(inner) && WRAPPER_TAGS.has(String(inner['_tag']))) inner = inner['type']
  return isObject(inner) ? inner : {}
}

/**
 * Reports the discriminant field of a value that matches no member of a tagged union. By itself,
 * io-ts would only report the whole value as invalid.
 */
export function unknownTagOf(codec: unknown, actual: unknown): PathIssue | undefined {
  if (innerCodec(codec)['_tag'] !== 'UnionType' || !isObject(actual)) return undefined
  for (const [key, values] of literalsOf(codec)) {
    if (values.includes(actual[key])) continue
    const expected = [...new Set(values)].map((value) => describeValue(value)).join(' | ')
    return { path: [key], message: `expected ${expected}, got ${describeValue(actual[key])}` }
  }
  return undefined
}

/** Returns the literal fields of a codec, each with the values that it allows. */
function literalsOf(codec: unknown): ReadonlyMap<string, readonly unknown[]> {
  const { _tag: tag, props, types } = innerCodec(codec)
  if (tag === 'InterfaceType' && isObject(props)) {
    const fields = Object.entries(props).map(([key, one]) => [key, innerCodec(one)] as const)
    const literals = fields.filter(([, one]) => one['_tag'] === 'LiteralType')
    return new Map(literals.map(([key, one]) => [key, [one['value']]]))
  }
  const members = Array.isArray(types) ? types.map(literalsOf) : []
  if (tag === 'IntersectionType') return new Map(members.flatMap((member) => [...member]))
  const keys = tag === 'UnionType' ? [...(members[0]?.keys() ?? [])] : []
  const shared = keys.filter((key) => members.every((member) => member.has(key)))
  return new Map(shared.map((key) => [key, members.flatMap((member) => member.get(key) ?? [])]))
}

/**
 * Flattens the error tree of `io-ts/Decoder` into a list of issues. Returns undefined for any other
 * error.
 */
export function decoderIssuesOf(error: unknown): PathIssue[] | undefined {
  if (!isObject(error) || (error['_tag'] !== 'Of' && error['_tag'] !== 'Concat')) return undefined
  const issues: PathIssue[] = []
  // Use an explicit stack, because the tree gets one level deeper for each invalid array item.
  const open: (readonly [unknown, readonly unknown[]])[] = [[error, []]]
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    const [node, path] = next
    if (!isObject(node)) continue
    const { _tag: tag, errors } = node
    if (tag === 'Concat') open.push([node['right'], path], [node['left'], path])
    else if (tag === 'Of') open.push([node['value'], path])
    else if (tag === 'Key' || tag === 'Index')
      open.push([errors, [...path, node['key'] ?? node['index']]])
    else if (tag === 'Wrap') issues.push({ path, message: String(node['error']) })
    else if (tag === 'Leaf') {
      const message = `expected ${String(node['error'])}, got ${describeValue(node['actual'])}`
      issues.push({ path, message })
    } else open.push([errors, path])
  }
  return issues
}

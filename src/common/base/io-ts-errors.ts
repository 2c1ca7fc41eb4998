/** Reads the codecs of io-ts, and the errors of its module `Decoder`, by their shapes. */
import { describeValue } from './describe-value.ts'
import { isObject } from './fields.ts'

/** Codecs around another codec that add no key to the path. */
const WRAPPER_TAGS = new Set(['ExactType', 'ReadonlyType', 'RefinementType', 'RecursiveType'])

/** What is wrong at one place of a value. */
export interface PathIssue {
  readonly path: readonly unknown[]
  readonly message: string
}

/** Returns the codec within any wrappers. */
export function innerCodec(codec: unknown): Readonly<Record<string, unknown>> {
  let inner = codec
  while (isObject(inner) && WRAPPER_TAGS.has(String(inner['_tag']))) inner = inner['type']
  return isObject(inner) ? inner : {}
}

/** Names the tag of a value that fits no member of a tagged union, for which io-ts blames the whole. */
export function unknownTagOf(codec: unknown, actual: unknown): PathIssue | undefined {
  if (innerCodec(codec)['_tag'] !== 'UnionType' || !isObject(actual)) return undefined
  for (const [key, values] of literalsOf(codec)) {
    if (values.includes(actual[key])) continue
    const expected = [...new Set(values)].map((value) => describeValue(value)).join(' | ')
    return { path: [key], message: `expected ${expected}, got ${describeValue(actual[key])}` }
  }
  return undefined
}

/** Returns the values that a codec allows for each field that it limits to literals. */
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

/** Returns the leaves of an error of `io-ts/Decoder`; undefined for any other error. */
export function decoderIssuesOf(error: unknown): PathIssue[] | undefined {
  if (!isObject(error) || (error['_tag'] !== 'Of' && error['_tag'] !== 'Concat')) return undefined
  const issues: PathIssue[] = []
  // No recursion: the tree is as deep as an array has wrong items.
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

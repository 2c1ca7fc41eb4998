/** Subjects and patterns, as in NATS: dotted tokens, `*` for one of them, and `>` for the rest. */
import { A_TEXT, TEXT_BYTES_MAX } from '../../../common/handlers/service-rules.ts'
import type { Rule } from '../../../common/model/check-arguments.ts'

const SUBJECT = /^[^\s.*>]+(?:\.[^\s.*>]+){0,15}$/
const PATTERN = /^(?:(?:[^\s.*>]+|\*)\.){0,15}(?:[^\s.*>]+|[*>])$/
const CACHE_MAX = 16_384
const FORM = `1 to 16 dot-separated tokens, at most ${TEXT_BYTES_MAX} bytes, without whitespace`

/** The rule for a subject, to which messages are published. It has no wildcards. */
export const A_SUBJECT: Rule = {
  expected: `a subject (${FORM} or wildcards)`,
  accepts: (value) => A_TEXT.accepts(value) && SUBJECT.test(value as string),
}

/** The rule for a pattern, which listeners use. It may have wildcards. */
export const A_PATTERN: Rule = {
  expected: `a pattern (${FORM}; a token may be "*", and the last token may be ">")`,
  accepts: (value) => A_TEXT.accepts(value) && PATTERN.test(value as string),
}

/** Returns whether the tokens of a pattern match a subject. */
export function covers(tokens: readonly string[], subject: string): boolean {
  const others = subject.split('.')
  if (tokens.at(-1) === '>' ? others.length < tokens.length : others.length !== tokens.length)
    return false
  return tokens.every((token, at) => token === '>' || token === others[at] || token === '*')
}

class TrieNode<T> {
  readonly children = new Map<string, TrieNode<T>>()
  /** How often each item was added with the pattern that ends here. */
  readonly items = new Map<T, number>()
}

/** Finds the items whose pattern matches a subject. Patterns that do not match cost no time. */
export class SubjectTrie<T> {
  readonly #root = new TrieNode<T>()
  readonly #cache = new Map<string, readonly T[]>()
  /**
   * The latest result that did not fit in the cache. It is kept because one message is often
   * matched several times in a row.
   */
  #last: readonly [subject: string, items: readonly T[]] | undefined

  get isEmpty(): boolean {
    return this.#root.children.size === 0
  }

  /** Adds an item for a pattern if `by` is 1, and removes it if `by` is -1. */
  count(pattern: string, item: T, by: 1 | -1): void {
    this.#cache.clear()
    this.#last = undefined
    count(this.#root, pattern.split('.'), item, by)
  }

  /** Returns each matching item once. */
  match(given: string): readonly T[] {
    const { children } = this.#root
    // If the only pattern is `>`, as it often is, all subjects share one result.
    const subject = children.size === 1 && children.has('>') ? '>' : given
    const cached = this.#last?.[0] === subject ? this.#last[1] : this.#cache.get(subject)
    if (cached !== undefined) return cached
    const found: T[] = []
    collect(this.#root, subject.split('.'), 0, found)
    const items = found.length > 1 ? [...new Set(found)] : found
    // Do not evict from a full cache: with so many subjects, replacing entries costs more than it
    // saves.
    if (this.#cache.size < CACHE_MAX) this.#cache.set(subject, items)
    else this.#last = [subject, items]
    return items
  }
}

function count<T>(node: TrieNode<T>, [token, ...rest]: string[], item: T, by: number): void {
  if (token === undefined) {
    const total = (node.items.get(item) ?? 0) + by
    if (total > 0) node.items.set(item, total)
    else node.items.delete(item)
    return
  }
  const child = node.children.get(token) ?? new TrieNode<T>()
  count(child, rest, item, by)
  if (child.children.size + child.items.size > 0) node.children.set(token, child)
  else node.children.delete(token)
}

function collect<T>(node: TrieNode<T> | undefined, tokens: string[], at: number, found: T[]): void {
  if (node === undefined) return
  const token = tokens[at]
  if (token === undefined) {
    for (const item of node.items.keys()) found.push(item)
    return
  }
  collect(node.children.get(token), tokens, at + 1, found)
  collect(node.children.get('*'), tokens, at + 1, found)
  collect(node.children.get('>'), tokens, tokens.length, found)
}

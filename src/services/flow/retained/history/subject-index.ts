/**
 * Finds the subjects that match a pattern. Unlike a trie, it is as quick for `*.x` as for `x.*`.
 */
import { covers } from '../../topics/subjects.ts'

/**
 * The subjects that share a given token. A single subject is stored as a plain string: most tokens
 * are ids, and a `Set` for each would waste memory.
 */
type Subjects = string | Set<string>

/** The subjects that have the same number of tokens. */
interface Group {
  readonly all: Set<string>
  /** For each token position, a map from token to the subjects that have it at that position. */
  readonly byToken: readonly Map<string, Subjects>[]
}

/** An inverted index. A lookup tests only the subjects that have the pattern's rarest token. */
export class SubjectIndex {
  readonly #groups = new Map<number, Group>()

  constructor(subjects: Iterable<string>) {
    for (const subject of subjects) this.add(subject)
  }

  add(subject: string): void {
    const tokens = subject.split('.')
    const group = this.#groups.get(tokens.length) ?? {
      all: new Set<string>(),
      byToken: tokens.map(() => new Map<string, Subjects>()),
    }
    this.#groups.set(tokens.length, group)
    group.all.add(subject)
    group.byToken.forEach((index, at) => {
      const others = index.get(tokens[at] as string)
      index.set(tokens[at] as string, others === undefined ? subject : setOf(others).add(subject))
    })
  }

  delete(subject: string): void {
    const tokens = subject.split('.')
    const group = this.#groups.get(tokens.length)
    group?.all.delete(subject)
    group?.byToken.forEach((index, at) => {
      const subjects = index.get(tokens[at] as string)
      if (typeof subjects === 'object' && subjects.size > 1) subjects.delete(subject)
      else index.delete(tokens[at] as string)
    })
  }

  match(pattern: string): string[] {
    const tokens = pattern.split('.')
    return [...this.#groups].flatMap(([length, { all, byToken }]) => {
      if (pattern.endsWith('>') ? length < tokens.length : length !== tokens.length) return []
      const candidates = tokens
        .map((token, at) => (token === '*' || token === '>' ? all : setOf(byToken[at]?.get(token))))
        .reduce((one, other) => (other.size < one.size ? other : one))
      return [...candidates].filter((subject) => covers(tokens, subject))
    })
  }
}

function setOf(subjects: Subjects = new Set()): Set<string> {
  return typeof subjects === 'string' ? new Set([subjects]) : subjects
}

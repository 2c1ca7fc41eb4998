/**
 * A doubly linked list that keeps the eviction order. A `Map` is unsuitable: repeatedly moving one
 * key of a large map to its end takes linear time.
 */

/** A node of the linked list, which holds one item. */
export class Link<T> {
  readonly item: T
  before: Link<T | undefined> = this
  after: Link<T | undefined> = this

  constructor(item: T) {
    this.item = item
  }

  unlink(): void {
    this.before.after = this.after
    this.after.before = this.before
    this.before = this.after = this
  }
}

/** A circular doubly linked list with a sentinel node. */
export class Chain<T> {
  readonly #end = new Link<T | undefined>(undefined)

  get first(): T | undefined {
    return this.#end.after.item
  }

  /** Moves a link to the end of this chain, from wherever it is. */
  append(link: Link<T>): void {
    link.unlink()
    link.before = this.#end.before
    link.after = this.#end
    link.before.after = this.#end.before = link
  }

  toArray(): T[] {
    const items: T[] = []
    for (let link = this.#end.after; link !== this.#end; link = link.after)
      items.push(link.item as T)
    return items
  }
}

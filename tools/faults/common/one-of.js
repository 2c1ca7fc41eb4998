/** @returns a random item */
export function oneOf(random, items) {
  return items[Math.floor(random() * items.length)]
}

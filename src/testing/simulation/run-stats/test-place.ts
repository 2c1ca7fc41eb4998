/** Names the test of a hint, because test runners print warnings apart from their tests. */
import { placeIn } from '../time/call-site.ts'

/**
 * Adds the file and line of a test to the first line of a text.
 *
 * @param origin an error that was created when the test began its simulation
 */
export function withTestPlace(text: string, origin: Error): string {
  // The outermost line of the application is in the test, and an inner one may be in its helper.
  const place = placeIn((origin.stack ?? '').split('\n').toReversed().join('\n'))
  return place === '' ? text : text.replace(/$/m, () => ` (in the test at ${place.slice(2)}`)
}

/**
 * Adds the test's location to a warning, because test runners print warnings separately from tests.
 */
import { placeIn } from '../time/call-site.ts'

/**
 * Adds the file and line of a test to the first line of a text.
 *
 * @param origin an error that was created when the test began its simulation
 */
export function withTestPlace(text: string, origin: Error): string {
  // Use the outermost application frame, which is in the test. Inner frames may be in a helper.
  const place = placeIn((origin.stack ?? '').split('\n').toReversed().join('\n'))
  return place === '' ? text : text.replace(/$/m, () => ` (in the test at ${place.slice(2)}`)
}

/** Reads the words that cluster tests have in the marble files of 0.1.0. */
import { withCurrentLimitNames } from '../../../node/config/renamed-limits.ts'
import type { MarbleTest } from '../../marbles/marble-test.ts'

/** Translates `tellN` lanes, the `delete` action, and two names of limits. */
export function withCurrentWords({ call, given, ...test }: MarbleTest): MarbleTest {
  const lanes = given.lanes.map((lane) => ({
    ...lane,
    name: lane.name.replace(/^tell(?=\d+$)/, 'command'),
  }))
  const definitions = given.definitions.map(({ letter, value }) => ({
    letter,
    value:
      value.kind === 'literal'
        ? { ...value, text: value.text.replace(/^delete(?= \d+$)/, 'remove') }
        : value,
  }))
  const options = withCurrentLimitNames(call.options)
  return { ...test, call: { ...call, options }, given: { ...given, lanes, definitions } }
}

/**
 * Converts between marble tests and stanzas, which are the deprecated representation of marble
 * tests.
 */
import type { MarbleCommand, MarbleRunner } from '../testing/marbles/command.ts'
import type { MarbleContext } from '../testing/marbles/context.ts'
import type { LocatedMarbleTest, MarblePart, MarbleTest } from '../testing/marbles/marble-test.ts'
import { currentLimits } from '../common/compat/names.ts'
import type { Bench, Part, PlacedStanza, Stanza, StanzaRunner, Verb } from './testing-types.ts'

export function formerPart(part: MarblePart): Part {
  return withKinds(part, { envelope: 'mail', literal: 'words' }) as Part
}

function currentPart(part: Part): MarblePart {
  return withKinds(part, { mail: 'envelope', words: 'literal' }) as MarblePart
}

function withKinds(part: Part | MarblePart, kinds: Readonly<Record<string, string>>): unknown {
  const definitions = part.definitions.map(({ letter, value }) => ({
    letter,
    value: { ...value, kind: kinds[value.kind] ?? value.kind },
  }))
  return { ...part, definitions }
}

function stanzaOf({ title, comments, call, given, expected }: MarbleTest): Stanza {
  const command = { name: call.name, words: call.args, options: call.options }
  return {
    title,
    remarks: comments,
    command,
    given: formerPart(given),
    expected: formerPart(expected),
  }
}

export function testOf({ title, remarks, command, given, expected }: Stanza): MarbleTest {
  const call = { name: command.name, args: command.words, options: command.options }
  return {
    title,
    comments: remarks,
    call,
    given: currentPart(given),
    expected: currentPart(expected),
  }
}

export function placedOf({ test, range }: LocatedMarbleTest): PlacedStanza {
  const { path, firstLine: line, callLine: command, separatorLine: rule, lastLine: end } = range
  return { stanza: stanzaOf(test), place: { path, line, command, rule, end } }
}

export function locatedOf({ stanza, place }: PlacedStanza): LocatedMarbleTest {
  const { path, line: firstLine, command: callLine, rule: separatorLine, end: lastLine } = place
  return { test: testOf(stanza), range: { path, firstLine, callLine, separatorLine, lastLine } }
}

export function commandOf(verb: Verb | StanzaRunner): MarbleCommand | MarbleRunner {
  const { name, usage } = verb
  return 'run' in verb
    ? { name, usage, run: (test) => currentPart(verb.run(stanzaOf(test))) }
    : { name, usage, build: (context) => verb.build(benchOf(context)) }
}

function benchOf(context: MarbleContext): Bench {
  return Object.assign(context, {
    mail: context.envelopes,
    defined: context.definition,
    word: context.arg,
    words: context.args,
    lanesLike: context.lanesStartingWith,
    numeric: context.number,
  })
}

/**
 * Translates deprecated syntax in a cluster test: `tellN` lanes, the `delete` action, and old limit
 * names.
 */
export function currentClusterWords(stanza: Stanza): Stanza {
  const { command, given } = stanza
  const lanes = given.lanes.map((lane) => ({
    ...lane,
    name: lane.name.replace(/^tell(?=\d+$)/, 'command'),
  }))
  const definitions = given.definitions.map(({ letter, value }) => ({
    letter,
    value:
      value.kind === 'words'
        ? { ...value, text: value.text.replace(/^delete(?= \d+$)/, 'remove') }
        : value,
  }))
  return {
    ...stanza,
    command: { ...command, options: currentLimits(command.options) },
    given: { ...given, lanes, definitions },
  }
}

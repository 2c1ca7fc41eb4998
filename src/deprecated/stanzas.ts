/** Deprecated functions for marble tests, kept for backward compatibility. */
import { isRecord } from '../node/config/strict-object.ts'
import { type Rule, checkArgument } from '../common/model/check-arguments.ts'
import { MarbleTestError } from '../testing/marbles/marble-test.ts'
import { parseMarbleTests } from '../testing/marbles/parse.ts'
import { compareMarbleTest, rewriteMarbleTests } from '../testing/marbles/run-marble-tests.ts'
import { renderSvg } from '../testing/marbles/svg/render-svg.ts'
import { clusterCommand } from '../testing/simulation/cluster-command/cluster-command.ts'
import {
  commandOf,
  currentClusterWords,
  formerPart,
  locatedOf,
  placedOf,
  testOf,
} from './convert-stanzas.ts'
import type {
  Comparison,
  PlacedStanza,
  Stanza,
  StanzaProtocol,
  StanzaRunner,
  Verb,
} from './testing-types.ts'

const VERBS: Rule = {
  expected: 'an array of verbs',
  accepts: (value) => Array.isArray(value) && value.every(isRecord),
}
const A_STANZA: Rule = {
  expected: 'a stanza',
  accepts: (value) =>
    isRecord(value) && ['command', 'given', 'expected'].every((key) => isRecord(value[key])),
}
const A_PLACED_STANZA: Rule = {
  expected: 'an element of the array returned by parseStanzas',
  accepts: (value) =>
    isRecord(value) && A_STANZA.accepts(value['stanza']) && isRecord(value['place']),
}

/** @deprecated Use `MarbleTestError`. */
export const StanzaError: typeof MarbleTestError = MarbleTestError
/** @deprecated Use `MarbleTestError`. */
export type StanzaError = MarbleTestError

/** @deprecated Use `parseMarbleTests`. */
export function parseStanzas(text: string, path: string): readonly PlacedStanza[] {
  return parseMarbleTests(text, path).map(placedOf)
}

/** @deprecated Use `compareMarbleTest`. */
export function compare(
  text: string,
  placed: PlacedStanza,
  verbs: readonly (Verb | StanzaRunner)[],
): Comparison {
  checkArgument('compare', 'placed', placed, A_PLACED_STANZA)
  checkArgument('compare', 'verbs', verbs, VERBS)
  const comparison = compareMarbleTest(text, locatedOf(placed), verbs.map(commandOf))
  const { located: _located, expected, actual, ...rest } = comparison
  return { placed, written: expected, drawn: actual, ...rest }
}

/** @deprecated Use `runMarbleTests`. */
export function runStanzas(
  text: string,
  path: string,
  verbs: readonly (Verb | StanzaRunner)[],
): readonly Comparison[] {
  return parseStanzas(text, path).map((placed) => compare(text, placed, verbs))
}

/** @deprecated Use `rewriteMarbleTests`. */
export function rewriteFile(
  text: string,
  path: string,
  verbs: readonly (Verb | StanzaRunner)[],
): string {
  checkArgument('rewriteFile', 'verbs', verbs, VERBS)
  return rewriteMarbleTests(text, path, verbs.map(commandOf))
}

/** @deprecated Use `renderSvg`. */
export function stanzaSvg(stanza: Stanza, description?: string): string {
  checkArgument('stanzaSvg', 'stanza', stanza, A_STANZA)
  return renderSvg(testOf(stanza), description)
}

/** @deprecated Use `clusterCommand`. */
export function clusterStanzas(protocols?: Readonly<Record<string, StanzaProtocol>>): StanzaRunner {
  const runner = clusterCommand(protocols)
  return { ...runner, run: (stanza) => formerPart(runner.run(testOf(currentClusterWords(stanza)))) }
}

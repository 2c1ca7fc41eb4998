/** Deprecated types that `rx-cluster/testing` still exports for backward compatibility. */
import type { ExploreFailure, FailureSize } from '../testing/explore/failure.ts'
import type { PlanRun } from '../testing/explore/run/run-plan.ts'
import type { PlanCommand } from '../testing/explore/shared/plan.ts'
import type { MarbleOutputs } from '../testing/marbles/command.ts'
import type { MarbleContext } from '../testing/marbles/context.ts'
import type { MarbleDrawing, MarbleMark, MarbleSign } from '../testing/marbles/drawing.ts'
import type {
  MarbleCall,
  MarbleFailure,
  MarbleLane,
  MarblePart,
} from '../testing/marbles/marble-test.ts'
import type { MarbleNotation, MarbleReference } from '../testing/marbles/notation.ts'
import type { MarbleComparison } from '../testing/marbles/run-marble-tests.ts'
import type { Path } from '../testing/simulation/faults/fault.ts'
import type { Protocol } from '../testing/simulation/world.ts'

/** @deprecated Use `Path`. */
export type Way = Path

/** @deprecated Use `FailureSize`. */
export type Size = FailureSize

/** @deprecated Use `PlanRun`. */
export type Run = PlanRun

/** @deprecated Use `ExploreFailure`. */
export type FoundFailure = ExploreFailure

/** @deprecated Use `Protocol<unknown>`. */
export type StanzaProtocol = Protocol<unknown>

/** @deprecated Use `Protocol<PlanCommand>`. */
export type ToldProtocol = Protocol<PlanCommand>

/** @deprecated Use `MarbleDrawing`. */
export type Drawing = MarbleDrawing

/** @deprecated Use `MarbleFailure`. */
export type Failure = MarbleFailure

/** @deprecated Use `MarbleLane`. */
export type Lane = MarbleLane

/** @deprecated Use `MarbleMark`. */
export type Mark = MarbleMark

/** @deprecated Use `MarbleReference`. */
export type Reference = MarbleReference

/** @deprecated Use `MarbleSign`. */
export type SignKind = MarbleSign

/** @deprecated Use `MarbleOutputs`. */
export type Outputs = MarbleOutputs

/** @deprecated Use `MarbleNotation`. */
export type Notation =
  | Extract<MarbleNotation, { kind: 'outgoing' | 'json' }>
  | (Omit<Extract<MarbleNotation, { kind: 'envelope' }>, 'kind'> & { readonly kind: 'mail' })
  | { readonly kind: 'words'; readonly text: string }

/** @deprecated Use `MarbleDefinition`. */
export interface Definition {
  readonly letter: string
  readonly value: Notation
}

/** @deprecated Use `MarblePart`. */
export interface Part extends Pick<MarblePart, 'lanes' | 'failures'> {
  readonly definitions: readonly Definition[]
}

/** @deprecated Use `MarbleCall`. */
export interface Command extends Pick<MarbleCall, 'name' | 'options'> {
  readonly words: readonly string[]
}

/** @deprecated Use `MarbleTest`. */
export interface Stanza {
  readonly title: string
  readonly remarks: readonly string[]
  readonly command: Command
  readonly given: Part
  readonly expected: Part
}

/** @deprecated Use `SourceRange`. */
export interface Place {
  readonly path: string
  readonly line: number
  readonly command: number
  readonly rule: number
  readonly end: number
}

/** @deprecated Use `LocatedMarbleTest`. */
export interface PlacedStanza {
  readonly stanza: Stanza
  readonly place: Place
}

/** @deprecated Use `MarbleComparison`. */
export interface Comparison extends Pick<MarbleComparison, 'difference' | 'aligned'> {
  readonly placed: PlacedStanza
  readonly written: readonly string[]
  readonly drawn: readonly string[]
}

/** @deprecated Use `MarbleContext`. */
export interface Bench extends MarbleContext {
  readonly mail: MarbleContext['envelopes']
  readonly defined: MarbleContext['definition']
  readonly word: MarbleContext['arg']
  readonly words: MarbleContext['args']
  readonly lanesLike: MarbleContext['lanesStartingWith']
  readonly numeric: MarbleContext['number']
}

/** @deprecated Use `MarbleCommand`. */
export interface Verb {
  readonly name: string
  readonly usage: string
  build(bench: Bench): Outputs
}

/** @deprecated Use `MarbleRunner`. */
export interface StanzaRunner {
  readonly name: string
  readonly usage: string
  run(stanza: Stanza): Part
}

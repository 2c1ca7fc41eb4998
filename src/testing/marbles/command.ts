/** Types of the commands that a marble test can invoke on its second line. */
import type { Observable } from 'rxjs'
import type { MarbleContext } from './context.ts'
import type { MarblePart, MarbleTest } from './marble-test.ts'

/** The observables returned by a command, whose output is recorded. */
export interface MarbleOutputs {
  /**
   * The main output. It is subscribed to once per subscriber lane, and drawn as `result`, `result2`
   * and `result3`.
   */
  readonly result: Observable<unknown>
  /** Additional observables by lane name. They are subscribed to at frame 0. */
  readonly lanes?: Readonly<Record<string, Observable<unknown>>> | undefined
}

/** A command that builds an observable from the lanes above the `----` line. */
export interface MarbleCommand {
  readonly name: string
  /** The syntax of the command and its lanes on one line, for error messages and docs. */
  readonly usage: string
  build(context: MarbleContext): MarbleOutputs
}

/** A command, such as `cluster`, that runs tests by itself in its own virtual time. */
export interface MarbleRunner {
  readonly name: string
  /** The syntax of the command and its lanes on one line, for error messages and docs. */
  readonly usage: string
  /** Runs the test, and returns the part below the `----` line. */
  run(test: MarbleTest): MarblePart
}

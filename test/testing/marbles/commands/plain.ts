/** The marble command of an operator whose arguments are numbers, booleans or words. */
import type { OperatorFunction } from 'rxjs'
import * as library from '../../../../src/index.ts'
import type { MarbleCommand } from '../../../../src/testing/marbles/command.ts'

type Operator = (...args: unknown[]) => OperatorFunction<unknown, unknown>

/** Returns a command that pipes the envelopes of the lane `source` through the named operator. */
export function plainCommand(name: string): MarbleCommand {
  const operator = Reflect.get(library, name) as Operator
  return {
    name,
    usage: `${name} <argument> …, with the lane source`,
    build(context) {
      const args = context.args().map(valueOf)
      return { result: context.envelopes('source').pipe(operator(...args)) }
    },
  }
}

/** Reads a number or a boolean, and leaves any other word as a string. */
function valueOf(word: string): unknown {
  return /^(-?[\d.]+|true|false)$/.test(word) ? JSON.parse(word) : word
}

/** Checks of the arguments and options of public functions. */
import { describeValue, formatPath } from '../base/describe-value.ts'
import { unknownKeys } from '../base/unknown-keys.ts'
import { ClusterError } from './cluster-error.ts'
import { BROADCAST, PID_MAX, isPid, textPidAdvice } from './pid.ts'

/** A validation rule for an argument. */
export interface Rule {
  /** Describes the valid values. It follows the word "expected" in error messages. */
  readonly expected: string
  readonly accepts: (value: unknown) => boolean
  /** Returns advice for a rejected value, which is appended to the error message. */
  readonly advice?: (value: unknown) => string
}

/** The range of a number. */
export interface NumberRange {
  readonly min: number
  /** The inclusive upper bound. Default: Infinity. */
  readonly max?: number
}

/** Accepts the numbers in a range, including fractions, and rejects NaN. */
export function numberFrom(range: NumberRange): Rule {
  return { expected: `a number ${describeRange(range)}`, accepts: (value) => isIn(value, range) }
}

/** Accepts the integers of a range, without Infinity. */
export function integerFrom(range: NumberRange): Rule {
  return {
    expected: `an integer ${describeRange(range)}`,
    accepts: (value) => Number.isInteger(value) && isIn(value, range),
  }
}

/** Accepts the integers of a range, and Infinity. */
export function countFrom(range: { readonly min: number }): Rule {
  const { expected, accepts } = integerFrom(range)
  return {
    expected: `${expected}, or Infinity`,
    accepts: (value) => value === Infinity || accepts(value),
  }
}

/** Accepts exactly the given values. */
export function oneOf(...values: readonly unknown[]): Rule {
  return {
    expected: values.map(describeValue).join(' or '),
    accepts: (value) => values.includes(value),
  }
}

/** Accepts objects, and functions, that have all these methods. */
export function withMethods(expected: string, ...names: readonly string[]): Rule {
  return { expected, accepts: (value) => names.every((name) => isFunction(property(value, name))) }
}

/** Accepts a value that at least one of the rules accepts. */
export function anyOf(...rules: readonly Rule[]): Rule {
  return {
    expected: rules.map(({ expected }) => expected).join(', or '),
    accepts: (value) => rules.some(({ accepts }) => accepts(value)),
    advice: (value) => rules.map(({ advice }) => advice?.(value) ?? '').join(''),
  }
}

/** Accepts objects, but no array. */
export const AN_OBJECT: Rule = {
  expected: 'an object',
  accepts: (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
}
/** Accepts strings. */
export const A_STRING: Rule = { expected: 'a string', accepts: isString }
/** Accepts functions. */
export const A_FUNCTION: Rule = { expected: 'a function', accepts: isFunction }
/** Accepts `true` and `false`. */
export const A_BOOLEAN: Rule = oneOf(true, false)
/** Accepts pids of nodes. */
export const A_PID: Rule = {
  expected: `an integer from 0 to ${PID_MAX}`,
  accepts: isPid,
  advice: textPidAdvice,
}
/** Accepts pids of nodes, and `BROADCAST`. */
export const A_RECEIVER: Rule = anyOf(A_PID, {
  expected: 'BROADCAST',
  accepts: (value) => value === BROADCAST,
})
/** Accepts any object with a `subscribe` method. */
export const AN_OBSERVABLE: Rule = withMethods('an Observable', 'subscribe')
/** Accepts schedulers of RxJS. */
export const A_SCHEDULER: Rule = withMethods('an RxJS scheduler', 'schedule', 'now')
/** Accepts a callback or an observer, as operators take for options such as `rejected`. */
export const A_SINK: Rule = anyOf(A_FUNCTION, withMethods('an observer with a next method', 'next'))

/** The validation rules for a function's options object. */
export interface OptionRules {
  readonly required?: Readonly<Record<string, Rule>>
  readonly optional?: Readonly<Record<string, Rule>>
  /** Returns advice for an unknown option, which is appended to the error message. */
  readonly advice?: (key: string) => string
}

/**
 * Checks one argument.
 *
 * @param call the name of the function, for the error message
 * @param name the name of the argument
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkArgument(call: string, name: string, value: unknown, rule: Rule): void {
  const problem = problemOf(name, value, rule)
  if (problem !== undefined) throw invalidArgument(call, [problem])
}

/**
 * Checks that an options object has all required options, only valid values, and no unknown
 * options. An option that is `undefined` counts as omitted.
 *
 * @param call the name of the function, for the error message
 * @throws ClusterError `INVALID_ARGUMENT`, whose `issues` list every problem
 */
export function checkOptions(call: string, options: unknown, rules: OptionRules): void {
  const { required = {}, optional = {} } = rules
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    const names = Object.keys(required).join(', ')
    const contents = names === '' ? '' : ` with ${names}`
    const found = describeArgument(options)
    throw invalidArgument(call, [`options: expected an object${contents}, got ${found}`])
  }
  // Fast path: this runs for every request, so avoid allocating the lists below.
  if (rules.required === undefined && areValid(options, optional)) return
  const issues: string[] = []
  const addIssue = (issue: string | undefined): void => {
    if (issue !== undefined) issues.push(issue)
  }
  for (const [name, rule] of Object.entries(required)) {
    addIssue(problemOf(name, property(options, name), rule))
  }
  for (const [name, rule] of Object.entries(optional)) {
    const value = property(options, name)
    if (value !== undefined) addIssue(problemOf(name, value, rule))
  }
  const known = [...Object.keys(required), ...Object.keys(optional)]
  for (const { key, problem } of unknownKeys(options, known, 'option', rules.advice)) {
    issues.push(`${formatPath('', [key])}: ${problem}`)
  }
  if (issues.length > 0) throw invalidArgument(call, issues)
}

/** Creates the error of a call whose arguments are not valid. */
export function invalidArgument(call: string, issues: readonly string[]): ClusterError {
  return new ClusterError('INVALID_ARGUMENT', `${call}: ${issues.join('; ')}`, { issues })
}

function problemOf(name: string, value: unknown, rule: Rule): string | undefined {
  if (rule.accepts(value)) return undefined
  const advice = rule.advice?.(value) ?? ''
  return `${name}: expected ${rule.expected}, got ${describeArgument(value)}${advice}`
}

function describeArgument(value: unknown): string {
  return value === undefined ? 'nothing' : describeValue(value)
}

function describeRange({ min, max = Infinity }: NumberRange): string {
  return max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`
}

function isIn(value: unknown, { min, max = Infinity }: NumberRange): boolean {
  return typeof value === 'number' && value >= min && value <= max
}

function isString(value: unknown): boolean {
  return typeof value === 'string'
}

function isFunction(value: unknown): boolean {
  return typeof value === 'function'
}

function property(value: unknown, name: string): unknown {
  return value === undefined || value === null
    ? undefined
    : (value as Readonly<Record<string, unknown>>)[name]
}

/**
 * The fast check of `checkOptions`. Returns whether `options` is empty, or is a plain object with
 * only known and valid options.
 */
function areValid(options: object, rules: Readonly<Record<string, Rule>>): boolean {
  for (const name in options) {
    if (options.constructor !== Object || !Object.hasOwn(rules, name)) return false
    const value = property(options, name)
    if (value !== undefined && rules[name]?.accepts(value) !== true) return false
  }
  return true
}

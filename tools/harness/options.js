// @ts-check
/** The command line of a benchmark, fault scenario or check: one table gives values and help. */
import { parseArgs } from 'node:util'

/**
 * An option is a flag if its default is `false`, an integer if its default is a number or it has a
 * `min`, and otherwise a text.
 *
 * @typedef {object} Option
 * @property {string} about
 * @property {false | number | string} [default]
 * @property {number} [min] 1 by default
 * @property {boolean} [fraction] it takes any number above 0
 * @property {readonly string[]} [choices]
 * @property {string} [value] what the help calls its value
 */

/** @type {Record<string, Option>} */
const SHARED = {
  json: { default: false, about: 'end with one JSON object on the last line' },
  help: { default: false, about: 'this text' },
}

/**
 * Reads the arguments; `--json` and `--help` are always known. After the help, the process ends
 * with 0, and after a wrong argument with 2. So does `refuse`, for the caller's own checks.
 *
 * @param {string} usage the help above the options
 * @param {Record<string, Option>} own
 * @param {{ args?: string[], allowPositionals?: boolean }} [how]
 * @returns {{ values: Record<string, any>, positionals: string[], refuse(message: string): never }}
 */
export function readOptions(usage, own, how = {}) {
  const all = Object.entries({ ...own, ...SHARED })
  const rows = table(all.map(([name, option]) => helpOf(name, option)))
  const help = `${usage}\n\nOptions:\n${rows}`
  const refuse = (/** @type {string} */ message) => {
    console.error(`${message}\n\n${help}`)
    return process.exit(2)
  }
  try {
    /** @type {import('node:util').ParseArgsConfig['options']} */
    const options = {}
    for (const [name, one] of all) options[name] = { type: isFlag(one) ? 'boolean' : 'string' }
    options['help'] = { type: 'boolean', short: 'h' }
    const { values: given, positionals } = parseArgs({ ...how, options })
    if (given['help']) {
      console.log(help)
      process.exit(0)
    }
    const values = all.map(([name, option]) => [name, valueOf(name, option, given[name])])
    return { values: Object.fromEntries(values), positionals, refuse }
  } catch (error) {
    return refuse(/** @type {Error} */ (error).message)
  }
}

/**
 * Returns a value for each of these options: the given one, or its default.
 *
 * @param {Record<string, Option>} options
 * @param {Record<string, unknown>} [given]
 */
export function settingsOf(options, given = {}) {
  return Object.fromEntries(
    Object.entries(options).map(([name, option]) => [name, given[name] ?? option.default]),
  )
}

/** Draws names and their descriptions as two columns. */
export function table(/** @type {readonly (readonly [string, string])[]} */ rows) {
  const width = Math.max(...rows.map(([name]) => name.length))
  return rows.map(([name, about]) => `  ${name.padEnd(width)}  ${about}`).join('\n')
}

/** @param {string} name @param {Option} option @param {unknown} given */
function valueOf(name, option, given) {
  const { min = 1, fraction, choices } = option
  if (given === undefined) return option.default
  if (choices?.includes(`${given}`) === false) {
    throw new Error(`--${name} is one of ${choices.join(', ')}`)
  }
  if (!isNumber(option)) return given
  const number = Number(given)
  if (fraction ? number > 0 && number < Infinity : Number.isInteger(number) && number >= min) {
    return number
  }
  throw new Error(`--${name} takes ${fraction ? 'a number above 0' : `an integer from ${min} up`}`)
}

/** @param {string} name @param {Option} option @returns {[string, string]} */
function helpOf(name, option) {
  if (isFlag(option)) return [`--${name}`, option.about]
  const value = option.value ?? option.choices?.join('|') ?? (isNumber(option) ? 'count' : 'text')
  const usual = (option.default ?? '') === '' ? '' : ` (default ${option.default})`
  return [`--${name} <${value}>`, option.about + usual]
}

function isFlag(/** @type {Option} */ option) {
  return option.default === false
}

function isNumber(/** @type {Option} */ option) {
  return typeof option.default === 'number' || option.min !== undefined
}

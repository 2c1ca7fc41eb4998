/**
 * The nesting limit of a message. The number of its keys and values is limited by
 * `maxMessageValues`.
 */

/** The deepest nesting of arrays and objects. */
export const DEPTH_MAX = 100

/** Checks the arguments of `node.channel`. */
import { describeValue } from '../../common/base/describe-value.ts'
import { limitIssues } from '../config/decode-limits.ts'
import {
  CHANNELS_MAX,
  CHANNEL_LIMIT_KEYS,
  type ChannelLimits,
  isChannelName,
  isLibraryChannel,
} from '../../common/model/channel.ts'
import {
  type Rule,
  checkArgument,
  checkOptions,
  invalidArgument,
} from '../../common/model/check-arguments.ts'
import type { Limits } from '../../common/model/limits.ts'
import type { Channels } from './channels.ts'

const A_NAME: Rule = {
  expected: '1 to 64 characters from a-z, 0-9, ".", "_" and "-"',
  accepts: isChannelName,
  advice: (name) =>
    typeof name === 'string' && isLibraryChannel(name)
      ? ': names that begin with "rx/" are reserved for the library'
      : '',
}
/**
 * Accepts any value, because `limitIssues` validates the limits later, with the same rules as a
 * config.
 */
const A_LIMIT: Rule = { expected: 'a limit', accepts: () => true }
const LIMITS = { optional: Object.fromEntries(CHANNEL_LIMIT_KEYS.map((key) => [key, A_LIMIT])) }

/**
 * Validates the arguments of `node.channel`, and returns the limits that were given.
 *
 * @throws ClusterError `INVALID_ARGUMENT`, `DESCRIPTORS_EXHAUSTED`
 */
export function checkChannel(
  channels: Channels,
  name: string,
  limits: ChannelLimits,
): Partial<Limits> {
  checkArgument('channel', 'name', name, A_NAME)
  checkOptions('channel', limits, LIMITS)
  const keys = CHANNEL_LIMIT_KEYS.filter((key) => limits[key] !== undefined)
  const given = Object.fromEntries(keys.map((key) => [key, limits[key]]))
  const issues = keys.length === 0 ? [] : [...limitIssues(given)]
  const open = channels.open.get(name)
  for (const key of keys) {
    if (open === undefined || open.config[key] === limits[key]) continue
    const [present, wanted] = [open.config[key], limits[key]].map(describeValue)
    const problem = `the channel "${name}" is already open with a limit of ${present}`
    issues.push(`limits.${key}: ${problem}, which cannot be changed to ${wanted}`)
  }
  if (issues.length > 0) throw invalidArgument('channel', issues)
  if (open === undefined) checkRoom(channels, name)
  return given
}

function checkRoom(channels: Channels, name: string): void {
  const { names, main } = channels
  if (names.length >= CHANNELS_MAX) {
    const limit = `a node can have at most ${CHANNELS_MAX} channels`
    throw invalidArgument('channel', [`cannot open "${name}": ${limit} (${names.join(', ')})`])
  }
  const endpoints = [...main.dispatcher.outboxes.values()].map(({ endpoint }) => endpoint)
  const shortage = channels.descriptorShortage(endpoints, [...names, name])
  if (shortage !== undefined) throw shortage
}

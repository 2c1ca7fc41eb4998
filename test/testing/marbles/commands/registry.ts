/** The commands that marble tests of this repository can use. */
import { REPLY_COMMANDS } from './answers.ts'
import { WITH_SELF } from './consensus.ts'
import { DISCOVERY_COMMANDS } from './discovery.ts'
import { OPERATORS } from '../../../docs/operator-sources.ts'
import { plainCommand } from './plain.ts'
import { PROTOCOLS } from './protocols.ts'
import { ENVELOPE_COMMANDS } from './envelopes.ts'
import { TIME_COMMANDS } from './times.ts'
import type { MarbleRunner, MarbleCommand } from '../../../../src/testing/marbles/command.ts'
import { clusterCommand } from '../../../../src/testing/simulation/cluster-command/cluster-command.ts'
import { WORK_COMMANDS } from './work.ts'

const WRITTEN: readonly (MarbleCommand | MarbleRunner)[] = [
  ...ENVELOPE_COMMANDS,
  ...TIME_COMMANDS,
  ...WORK_COMMANDS,
  ...REPLY_COMMANDS,
  ...DISCOVERY_COMMANDS,
  WITH_SELF,
  clusterCommand(PROTOCOLS),
]

/** The commands for `marbles/` and for the docs. An operator without one of its own gets a plain one. */
export const COMMANDS: readonly (MarbleCommand | MarbleRunner)[] = [
  ...WRITTEN,
  ...OPERATORS.filter((name) => !WRITTEN.some((command) => command.name === name)).map(plainCommand),
]

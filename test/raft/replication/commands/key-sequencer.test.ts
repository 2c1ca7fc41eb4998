/** The blocks that keep the commands of one key in order. */
import { expect, it } from 'vitest'
import { KeySequencer, blocksOf } from '../../../../src/raft/replication/commands/key-sequencer.ts'

it('a repeat leaves out the commands that still wait for their key', () => {
  const budget = { commandBytes: 100, blockBytes: 1_000, blockCommands: 10 }
  const commands = ['a', 'a', 'b'].map((key, at) => ({
    number: at + 1,
    command: { payload: new Uint8Array(1), keys: [key] },
    block: 0,
  }))
  const sequencer = new KeySequencer()
  const sent = commands.flatMap((command) => sequencer.admit([command], budget))
  expect(sent).toEqual([[commands[0]]])
  expect(blocksOf(commands, budget)).toEqual(sent)
})

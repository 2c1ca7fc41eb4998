/** One mistake in each of the four, as edits of the sources. `flowScenario` finds them. */
import type { Edit } from '../../consensus/edited-copy.ts'

export const FLOW_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'a stream that ends before its buffered values': [
    [
      'flow/streams/served-stream',
      "this.#phase !== 'ending' || this.#queue.length > 0",
      "this.#phase !== 'ending'",
    ],
  ],
  'a request that moves to another provider although it may have run': [
    ['flow/streams/calls', 'call.id <= lastOpened', 'call.id > lastOpened'],
  ],
  'a listener that is not told of a lost publisher': [
    ['flow/topics/topics', 'loss.lastOpened !== undefined', 'loss.lastOpened === undefined'],
  ],
  'presence that outlives a restart of its owner': [
    [
      'flow/directory/directory',
      "this.#setState(view, 'loading')",
      'this.#setState(view, view.state)',
    ],
  ],
}

/** One mistake in each of the four, as edits of the sources. `flowScenario` finds them. */
import type { Edit } from '../../raft/consensus/edited-copy.ts'

export const FLOW_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'a stream that ends before its buffered values': [
    [
      'services/flow/streams/serving/served-stream',
      "this.#phase !== 'ending' || this.#queue.length > 0",
      "this.#phase !== 'ending'",
    ],
  ],
  'a request that moves to another provider although it may have run': [
    ['services/flow/streams/calling/calls', 'call.id <= lastOpened', 'call.id > lastOpened'],
  ],
  'a listener that is not told of a lost publisher': [
    ['services/flow/topics/listeners', 'loss.lastOpened !== undefined', 'loss.lastOpened === undefined'],
  ],
  'presence that outlives a restart of its owner': [
    [
      'services/flow/directory/directory',
      "undefined) this.#setState(view, 'loading')",
      'undefined) this.#setState(view, view.state)',
    ],
  ],
}

/** Mistakes that show only with slow, busy or failing handlers. `handlersScenario` finds them. */
export const HANDLER_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'an idempotent call that never gives up': [
    [
      'services/flow/streams/calling/calls',
      'canMove && attempts.left <= 0',
      'canMove && attempts.left <= -Infinity',
    ],
  ],
  'a slot that is freed while its handler still runs': [
    [
      'services/flow/streams/serving/served-stream',
      'return () => this.#settle()',
      'return this.#settle(), () => {}',
    ],
  ],
  'a full provider that keeps no line of callers': [
    ['services/flow/streams/serving/providers', 'if (slots.concurrency < Infinity)', 'if (slots.concurrency < 0)'],
  ],
  'a queue that sheds no call': [
    ['services/flow/streams/calling/router', 'if (!call.isSheddable ||', 'if (call.isSheddable ||'],
  ],
  'retries that keep an overload alive': [
    ['services/flow/streams/calling/call', 'setup.history?.wasTooLate === true', 'false'],
  ],
  'streams that are judged only when they end': [
    ['services/flow/streams/calling/call-results', 'if (this.#open.size === 0 ||', 'if (this.#open.size >= 0 ||'],
  ],
  'a closing node that leaves its streams silent': [
    [
      'services/flow/streams/serving/served-stream',
      'this.#abortion = reason',
      "if (reason) return (this.#phase = 'ended'), this.#tearDown()",
    ],
  ],
}

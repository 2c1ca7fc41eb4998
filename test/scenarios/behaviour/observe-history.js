/** Lists what the application has seen in a run of `npm run applications`, from the run's history. */

const nodeOf = ({ pid }) => `node ${pid}`

/** Reports the calls, handlers and processes, which every kind of run has. */
function observeCalls({ calls, scopes, processes, warnings }, observe) {
  for (const { self, step, scope, result, error, message, startMs, endMs } of calls) {
    const value = endMs === undefined ? 'unanswered' : { result, error, message }
    observe(step.kind, `${scope.kind} of ${nodeOf(self)}`, value, [startMs, endMs])
  }
  for (const { self, kind, name, token, startMs, abortMs, endMs } of scopes) {
    const value = { name, token, isAborted: abortMs !== undefined, hasEnded: endMs !== undefined }
    observe(`run of ${kind}`, nodeOf(self), value, [startMs, abortMs, endMs])
  }
  for (const self of processes) {
    const { closingMs, closedMs, storeClosingMs, storeClosedMs } = self
    if (closingMs !== undefined)
      observe('close', nodeOf(self), closedMs !== undefined, [closingMs, closedMs])
    if (storeClosingMs !== undefined) {
      const timesMs = [storeClosingMs, storeClosedMs]
      observe('store.close', nodeOf(self), storeClosedMs !== undefined, timesMs)
    }
    if (self.restored !== undefined) observe('durableState', nodeOf(self), self.restored)
    for (const id of self.inbox ?? []) observe('inbox', nodeOf(self), id)
    for (const change of self.changes ?? []) observe('watch', nodeOf(self), change)
  }
  for (const { text, atMs } of warnings) observe('warning', 'any node', text, [atMs])
}

/** Reports the messages that listeners have heard or missed, and the waits of their publishers. */
function observeMessages({ listeners = [], waits = [], deadLetters = [], feeds = [] }, observe) {
  for (const { self, kind, heard, gaps, startMs, readyMs } of listeners) {
    const listener = `${kind} on ${nodeOf(self)}`
    observe('ready', listener, readyMs !== undefined, [startMs, readyMs])
    // Only the messages of one sender have an order, so each sender is a source of its own.
    for (const { pid, number, replayed, atMs } of heard)
      observe('listen', `${listener} from node ${pid}`, { number, replayed }, [atMs])
    for (const { atMs, ...gap } of gaps) observe('missed', listener, gap, [atMs])
  }
  for (const { self, kind, isTrue, startMs, endMs, atMs } of waits)
    observe('whenPublished', `${kind} on ${nodeOf(self)}`, isTrue, [startMs, endMs ?? atMs])
  for (const { self, reason, to, atMs } of deadLetters)
    observe('dead letter', nodeOf(self), { reason, to }, [atMs])
  for (const feed of feeds) {
    for (const [pid, number] of feed.heard)
      observe('listen', `${feed.kind} on ${nodeOf(feed)} from node ${pid}`, number)
  }
}

/** Reports what the nodes hold when the cluster has come to rest. */
function observeState({ maps = [], views = [], watches = [], entries, defects }, observe) {
  for (const map of maps) observe('retainedMap', 'at rest', map)
  for (const view of views) {
    observe('retainedMap', 'at rest', view.maps)
    observe('presenceList', 'at rest', view.entries)
  }
  for (const { watched } of watches) observe('watchMap', 'at rest', watched)
  for (const entry of entries ?? []) observe('list', 'at rest', entry)
  for (const defect of defects ?? []) observe('defect', 'at rest', defect)
}

/** @param observe takes each result, as described in `observe-plan.js` */
export function observeHistory(history, observe) {
  observeCalls(history, observe)
  observeMessages(history, observe)
  observeState(history, observe)
}

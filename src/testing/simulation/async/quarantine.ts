/**
 * Contains a simulated process that an outside promise wakes up after its run has ended.
 *
 * JavaScript cannot cancel an `await`. But the code after it is denied timers and I/O, so it soon
 * stops, and its rejections are ignored.
 */
import { createHook, executionAsyncResource } from 'node:async_hooks'
import { syncBuiltinESMExports } from 'node:module'
import { promiseHooks } from 'node:v8'
import { runtime } from '../../../common/runtime/runtime.ts'
import { simulation } from '../../../common/ports/stand-ins.ts'
import { refuseCalls } from '../time/refused-calls.ts'
import { Replacements } from '../time/replacements.ts'
import { OWNER, type Owned, type Owner } from './native-tasks.ts'
import { type NativeTimer, nativeTimer } from './node-internals.ts'
import { ioError, isIo, refuseIo, stopRequest } from './refused-io.ts'

/**
 * How long the quarantine lasts. Real I/O has finished by then, and the hooks slow down every
 * promise.
 */
const QUARANTINE_MS = 10_000

let end: NodeJS.Timeout | undefined

/**
 * Starts or extends the quarantine. Call it after a run whose processes still await outside
 * promises.
 */
export function quarantine(): void {
  if (end !== undefined) return void end.refresh()
  const guards = new Replacements()
  const timers: NativeTimer[] = []
  let woken: { readonly id: number; readonly owner: Owner } | undefined
  const hook = createHook({
    init(_id, type, _trigger, resource: Owned) {
      if (woken === undefined) return
      resource[OWNER] = woken.owner
      if (type === 'Timeout' || type === 'Immediate') timers.push(nativeTimer(type, resource))
      else if (isIo(type)) stopRequest(resource, ioError(`I/O (${type}) was started`))
    },
    before(id) {
      const owner = processOf(executionAsyncResource())
      if (owner === undefined || woken !== undefined) return
      woken = { id, owner }
      refuseCalls(guards, ignore)
      refuseIo(guards, () => false, ignore)
      syncBuiltinESMExports()
    },
    after(id) {
      if (woken?.id !== id) return
      woken = undefined
      for (const timer of timers.splice(0)) timer.release()
      guards.restore()
      syncBuiltinESMExports()
    },
  })
  const handled = new WeakSet<object>()
  const stop = promiseHooks.onSettled((promise) => {
    if (processOf(promise) !== undefined && !handled.has(promise))
      handled.add(promise.catch(ignore))
  })
  hook.enable()
  end = runtime.setTimeout(() => ((end = undefined), hook.disable(), stop()), QUARANTINE_MS).unref()
}

/**
 * Returns the simulated process that owns a resource. Returns undefined during a later run, which
 * reports such a process itself.
 */
function processOf(resource: object): Owner | undefined {
  const owner = (resource as Owned)[OWNER]
  return typeof owner === 'object' && simulation.standIns === undefined ? owner : undefined
}

function ignore(): void {}

/** The calls of a plan of `drawMixedPlan`: topics, retained maps, presence and a service. */
import * as rx from 'rx-cluster'
import { EMPTY, NEVER, map, of, startWith } from 'rxjs'

const isAnything = () => true
const Events = rx.defineTopic({ name: 'events', value: isAnything })
const Flags = rx.defineTopic({ name: 'flags', value: isAnything, retain: 1 })
const Online = rx.definePresence({ name: 'online', value: isAnything })
const Echo = rx.defineRequest({ name: 'echo', request: isAnything, reply: isAnything })

/**
 * Returns the calls of one node. Each takes a step, and returns the Observable of its results.
 *
 * A wait promises something about other nodes, so its result names the nodes for which the promise
 * does not hold yet. A wait that ends too early then differs in its value, and not only in its time.
 *
 * @param record takes the kind and the Observable of a further call, and records its results
 * @param shared is one Map for all nodes of the simulation
 */
export function mixedCalls(node, { record, shared }) {
  let hasHandler = false

  /** Notes that this node follows a definition. Returns the Set of the step ids that it has seen. */
  function follow(definition) {
    const follower = { pid: node.pid, seen: new Set() }
    shared.set(definition, [...(shared.get(definition) ?? []), follower])
    return follower.seen
  }
  function withUnseen(wait, definition, id) {
    const followers = shared.get(definition) ?? []
    const unseenBy = () => followers.filter(({ seen }) => !seen.has(id)).map(({ pid }) => pid)
    return wait.pipe(map((result) => ({ result, unseenBy: unseenBy() })))
  }

  return {
    listen() {
      const seen = follow(Events)
      return rx.listen(node, Events).pipe(
        map(({ pid, subject, msg }) => {
          seen.add(msg)
          return { pid, subject, msg }
        }),
      )
    },
    whenPublished({ key, id }) {
      rx.publishOne(node, Events, key, id)
      return withUnseen(rx.whenPublished(node, Events), Events, id)
    },
    publishRetained({ key, id }) {
      rx.publishOne(node, Flags, key, id)
      return EMPTY
    },
    whenShared({ key, id }) {
      rx.publishOne(node, Flags, key, id)
      return rx.whenShared(node, Flags, key)
    },
    whenComplete() {
      const flags = rx.retainedMap(node, Flags)
      const updates = flags.pipe(map(({ values, complete }) => ({ values, complete })))
      record('retainedMap updates', updates)
      return flags.whenComplete().pipe(map((result) => ({ result, values: flags.values })))
    },
    presenceList() {
      const seen = follow(Online)
      return rx.presenceList(node, Online).pipe(
        map((entries) => {
          for (const { value } of entries) seen.add(value)
          return entries.map(({ pid, key, value }) => ({ pid, key, value }))
        }),
      )
    },
    whenTracked({ key, id }) {
      NEVER.pipe(startWith(id), rx.track(node, Online, key)).subscribe()
      return withUnseen(rx.whenTracked(node, Online, key), Online, id)
    },
    handle() {
      if (hasHandler) return EMPTY
      hasHandler = true
      return rx.handle(node, Echo, ({ msg }) => of(msg), { offer: true })
    },
    request: ({ id }) => rx.request(node, rx.oneOf(), Echo, id),
  }
}

/** Recognizes the saved state of a store, and prepares it for a new group. */
import { Applier, PART, SILENT } from '../replication/state/applier.ts'
import { STORE_VERSION, StoreState } from '../store/state/store-state.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { ReplicaImage } from './replica-image.ts'
import type { StateMachine } from '../replication/state/state-machine.ts'
import { floorAbove } from './clock-floor.ts'
import { encodeState } from '../replication/state/state-bytes.ts'
import { isObject } from '../../common/base/fields.ts'
import { INTERNAL } from '../store/state/store-record.ts'
import { isStoreCommand } from '../store/state/store-command.ts'
import { messagePack } from '../../common/codec/message-pack.ts'
import { saveStore } from '../store/state/store-snapshot.ts'
import { storeMachine } from '../store/server/store-machine.ts'

/**
 * The commands that identify a store. A custom machine may well have a `lock` or `renew` of the
 * same shape, but is unlikely to have these.
 */
const DISTINCTIVE_COMMANDS = new Set(['transact', 'time', 'limits', 'restore-begin'])

/**
 * Returns whether an image holds a store, or undefined if that cannot be decided. It judges by the
 * content, because a folder does not record its kind of state machine.
 */
export async function isStoreImage(
  image: ReplicaImage,
  { bySnapshotOnly = false } = {},
): Promise<boolean | undefined> {
  let verdict: boolean | undefined
  const detector: StateMachine<null> = {
    initial: () => null,
    load: (_, part) => {
      verdict ??=
        isObject(part) &&
        part['type'] === 'head' &&
        isObject(part['limits']) &&
        'maxLeaseMs' in part['limits']
    },
    apply: (_, command) => {
      if (bySnapshotOnly || !isStoreCommand(command)) verdict ??= false
      else if (DISTINCTIVE_COMMANDS.has(command.type)) verdict ??= true
    },
  }
  await replay(image, detector, () => verdict !== undefined)
  return verdict
}

/**
 * Replays a store's image. Returns its permanent and expiring keys at the last revision, and the
 * number of leased keys that were left out.
 */
export async function storeOf(
  image: ReplicaImage,
): Promise<{ state: StoreState; leasedKeys: number }> {
  const { version = 1 } = image.membership
  if (version > STORE_VERSION) {
    throw new ClusterError(
      'STORAGE_VERSION',
      `the store has version ${version}, which this release cannot read: use the release ` +
        'that wrote it',
    )
  }
  const former = await replay(image, storeMachine({ next: () => undefined }))
  const { revision, limits } = former
  const state = Object.assign(new StoreState(), { revision, limits })
  // Keep the leases of writes with `ttlMs`. The others belong to processes of the former group.
  const { nowMs, leases } = former.leases.save()
  const expiring = leases.filter(([, , , endsWhenEmpty]) => endsWhenEmpty)
  state.leases.restore({ nowMs, clock: { leader: 0, atMs: 0 }, leases: expiring, locks: [] })
  let leasedKeys = 0
  for (const record of former.sorted.from('')) {
    if (record.lease !== undefined && !state.leases.has(record.lease)) leasedKeys++
    else if (!record.key.startsWith(INTERNAL)) state.set(record)
  }
  return { state, leasedKeys }
}

/**
 * Returns the image for a new group, with the store's revision raised above the old group's.
 */
export function renewedStore(image: ReplicaImage, state: StoreState): ReplicaImage {
  state.revision = floorAbove(state.revision)
  // Keep the image's version, but at least 2. The new group raises it once all its members support
  // a later one.
  const version = Math.max(2, image.membership.version ?? 1)
  function* parts(): Generator<Uint8Array> {
    for (const part of saveStore(state, version)) yield encodeState(PART.state, part)
  }
  return { ...image, membership: { ...image.membership, version }, parts: parts() }
}

async function replay<State, Command, Result>(
  { membership, parts }: ReplicaImage,
  machine: StateMachine<State, Command, Result>,
  isDone?: () => boolean,
): Promise<State> {
  const applier = new Applier(machine, messagePack(), SILENT)
  applier.startLoading(membership)
  for await (const part of parts) {
    applier.load(part)
    if (isDone?.()) break
  }
  applier.finishLoading()
  return applier.state
}

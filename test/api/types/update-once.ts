/** The schema of `updateOnce` gives the types of its function and its result. */
import * as t from 'io-ts'
import { type Store, type UpdateOnceOptions, updateOnce } from 'rx-cluster/raft'

declare const store: Store
declare const order: UpdateOnceOptions
declare const IsoDate: t.Type<Date, string>
const counted = { ...order, schema: t.number }

export async function sell(): Promise<number> {
  const { isRepeat, value } = await updateOnce(store, counted, (count = 0) => count - 1)
  return isRepeat ? 0 : value
}
updateOnce(store, { ...order, schema: IsoDate }, (date = new Date()) => date.toISOString())
updateOnce(store, order, String).subscribe(({ value }) => value?.length)
// @ts-expect-error
updateOnce(store, counted, async (count = 0) => count - 1)
// @ts-expect-error
updateOnce(store, counted, () => 'nine')
// @ts-expect-error
updateOnce(store.view('stock/'), counted, () => 1)

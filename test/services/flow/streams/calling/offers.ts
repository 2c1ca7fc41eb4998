/** Hand-made records and calls, for the parts that choose among providers. */
import type { DirectoryRecord } from '../../../../../src/services/flow/directory/record.ts'
import type { CallSetup } from '../../../../../src/services/flow/streams/calling/call-setup.ts'
import { serviceId } from '../../../../../src/services/flow/streams/shared/service-id.ts'

export const recordOf = (
  pid: number,
  { ref = 1, incarnation = 'a', concurrency = Infinity } = {},
) => ({ owner: { pid, incarnation }, ref, key: `${concurrency}` }) as DirectoryRecord

export const setupOf = (kind: 'stream' | 'request', parts: object = {}) =>
  ({
    service: serviceId(kind, 'a'),
    target: {},
    timeoutMs: 1_000,
    attempts: { left: 1 },
    ...parts,
  }) as CallSetup

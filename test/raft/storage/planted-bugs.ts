/** Known mistakes in logs on disks, as edits of the sources. */
import type { Edit } from '../consensus/edited-copy.ts'

/** The edits of each bug. */
export const PLANTED_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'a checksum that is not compared': [
    [
      'raft/storage/format/record',
      'if (checksum(body, logId) !== bodyChecksum)',
      'if (bodyChecksum < 0)',
    ],
  ],
  // A wrong length alone does no harm: the checksum of the body does not fit then.
  'a checksum that does not cover the whole head': [
    ['raft/storage/format/record', 'head.subarray(0, HEAD_BYTES - 4)', 'head.subarray(0, 16)'],
    ['raft/storage/format/record', 'offset + HEAD_BYTES - 4), logId)', 'offset + 16), logId)'],
  ],
  'a recovery that goes on behind damage': [
    ['raft/storage/format/recovery', 'if (!isFirst && !follows(record.head, latest)) break', ''],
  ],
  'damage taken for a torn end': [
    ['raft/storage/format/recovery', 'if (!follows(head, last)) lost.isProven = true', ''],
  ],
  'damage forgotten once its proof is overwritten': [
    ['raft/storage/format/recovery', '&& number >= saved.number', ''],
  ],
  'a truncation that is not written': [
    ['raft/storage/format/record', 'setUint64(view, 28, truncateFrom ?? 0)', ''],
  ],
  'a vote of another write than its term': [
    [
      'raft/storage/format/merge-writes',
      '{ ...latest, isRestart',
      '{ ...latest, votedFor: writes[0]?.votedFor, isRestart',
    ],
  ],
  'a truncation lost where writes are merged': [
    [
      'raft/storage/format/merge-writes',
      'isRestart, truncateFrom, previousTerm',
      'isRestart, previousTerm',
    ],
  ],
  'old records of a segment taken for new ones': [
    [
      'raft/storage/format/recovery',
      'head !== undefined && head.number > (last?.number ?? 0)',
      'head !== undefined',
    ],
  ],
  'writes reported before their sync': [
    [
      'raft/storage/log-writer',
      'file.sync(blocked?.until(onSynced) ?? onSynced)',
      'onDurable()\n      file.sync((syncError) => syncError && this.#fail(syncError))',
    ],
  ],
  'a failed sync that is tried again': [
    ['raft/storage/log-writer', 'else this.#fail(syncError)', 'else file.sync(() => onDurable())'],
  ],
  'a last record that stays in the page cache': [
    [
      'raft/storage/open-log',
      'if (lastRecord !== undefined) yield*',
      'if (lastRecord?.isSeal === false) yield*',
    ],
  ],
  'a snapshot that takes its name before it is durable': [
    [
      'raft/storage/snapshot-file',
      '    yield* call((done) => file.sync(done))\n    yield* this.#keepPresent()',
      '    yield* this.#keepPresent()',
    ],
  ],
  'a snapshot whose name is not durable': [
    ['raft/storage/snapshot-file', '    yield* call((done) => this.#files.syncFolder(done))\n', ''],
  ],
  'a segment used again before its new name is durable': [
    [
      'raft/storage/segment-supply',
      '      yield* call((done) => this.#files.syncFolder(done))\n      this.#spareBytes.set',
      '      this.#spareBytes.set',
    ],
  ],
  'spares whose removal is not durable': [
    [
      'raft/storage/segment-supply',
      'the log.\n      yield* call((done) => this.#files.syncFolder(done))\n',
      'the log.\n',
    ],
  ],
  'entries in front of a snapshot kept with those behind it': [
    ['raft/storage/format/recovery', '    log.restart(before, membership)\n', ''],
  ],
  'a segment whose name is not durable': [
    ['raft/storage/segments', '    yield* call((done) => files.syncFolder(done))\n', ''],
  ],
}

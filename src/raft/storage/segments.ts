/**
 * The files of a log: `log-00000001`, `log-00000002`, …
 *
 * A segment is preallocated before it gets its final name, so that a record that fits into it
 * cannot fail halfway on a full disk. Segments that already exist after the end of the log are
 * reused.
 */
import type { Files, OpenFile } from '../../common/ports/files.ts'
import { type Steps, call } from '../../common/files/steps.ts'
import { allocate } from '../../common/files/space.ts'

/** An open segment. */
export interface SegmentFile {
  /** The number of the segment, from 0. */
  readonly segment: number
  readonly file: OpenFile
  readonly bytes: number
}

/** The temporary name of a segment while it is filled with zeros. */
export const NEW_SEGMENT_FILE = 'segment.new'

/** The size of large segments on a real disk. */
export const SEGMENT_BYTES = 67_108_864
const FIRST_BYTES = 1_048_576

/** Returns the name of a segment. */
export function segmentName(segment: number): string {
  return `log-${String(segment + 1).padStart(8, '0')}`
}

/** The segments of a folder. */
export interface FoundSegments extends Segments {
  /** The leftover segments before a gap in the numbering. */
  readonly old: readonly number[]
}

/** Returns the segments among the files of a folder. */
export function segmentsOf(names: readonly string[]): FoundSegments {
  const numbers = names
    .flatMap((name) => /^log-(\d{8})$/.exec(name)?.slice(1) ?? [])
    .map((number) => Number(number) - 1)
    .sort((a, b) => b - a)
  const end = (numbers[0] ?? -1) + 1
  const gap = numbers.findIndex((number, position) => number !== end - 1 - position)
  const present = gap < 0 ? numbers : numbers.slice(0, gap)
  return { first: end - present.length, end, old: numbers.slice(present.length) }
}

/** Opens a segment that exists. */
export function* openSegment(files: Files, segment: number): Steps<SegmentFile> {
  const file = yield* call<OpenFile>((done) => files.open(segmentName(segment), false, done))
  const bytes = yield* call<number>((done) => file.size(done))
  return { segment, file, bytes }
}

/** Creates a preallocated segment. If the disk has no room for it, no file is left behind. */
export function* createSegment(files: Files, segment: number, bytes: number): Steps<SegmentFile> {
  const file = yield* allocate(files, NEW_SEGMENT_FILE, bytes)
  try {
    const size = yield* call<number>((done) => file.size(done))
    yield* call((done) => files.rename(NEW_SEGMENT_FILE, segmentName(segment), done))
    yield* call((done) => files.syncFolder(done))
    return { segment, file, bytes: size }
  } catch (error) {
    yield* call((done) => file.close(done))
    throw error
  }
}

/**
 * Restores the size of a truncated segment, so that a later start does not report the same
 * truncation.
 */
export function* extendSegment(files: Files, segment: number, bytes: number): Steps<void> {
  const { file } = yield* openSegment(files, segment)
  try {
    yield* call((done) => file.truncate(bytes, done))
    yield* call((done) => file.sync(done))
  } finally {
    yield* call((done) => file.close(done))
  }
}

/** Returns the size of the first segment, which is the smallest. */
export function smallestSegment(bytesMax: number): number {
  return Math.min(bytesMax, FIRST_BYTES)
}

/** The segments of a log. */
export interface Segments {
  /** The number of the first segment, and one past the number of the last. */
  readonly first: number
  readonly end: number
}

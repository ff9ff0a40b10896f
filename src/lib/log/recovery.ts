// Log recovery: finds the segments and their ends, removes half-created ones, and replays the records. It appends
// nothing. A segment ends where the next one's header says; the last one ends at its first torn record. Appends
// continue in the last segment only if its file also ends there, and either the segment is empty or the caller knew
// that position as the end of the log, which proves that all of it was durable.

import { join } from 'node:path';
import { CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { FilePool, PooledFile } from './file-pool.js';
import type { FileSystem } from './file-system.js';
import type { LogPosition, ScannedRecord } from './record.js';
import { type DamagedStretch, scanSealed, scanTail } from './scanner.js';
import { parseSegmentFileName, Segment, segmentFileName } from './segment.js';
import { decodeSegmentHeader, type SegmentHeader, segmentHeaderAreaBytes } from './segment-header.js';

/** Segment headers read concurrently when a log is opened. */
const segmentOpensCountMax = 64;

export interface RecoveryDeps {
  readonly fs: FileSystem;
  readonly pool: FilePool;
  readonly directory: string;
  /** Everything before this position was once durable, so damage there is not treated as a torn tail. */
  readonly durableTo: LogPosition | undefined;
  readonly onDamage: (stretch: DamagedStretch) => void;
}

export interface RecoveredLog {
  /** In ascending order of id. */
  readonly segments: Map<number, Segment>;
  readonly last: Segment | undefined;
  /** Whether appends may continue in `last`. Otherwise they start a new segment. */
  readonly continues: boolean;
  readonly nextSegment: number;
}

export interface FoundSegment {
  readonly id: number;
  readonly file: PooledFile;
  readonly header: SegmentHeader | undefined;
  readonly size: number;
}

/**
 * Fails with `out_of_range` if `from` is past the end of the log. The log has then lost records that the caller has
 * seen, so the caller must rebuild its state from the whole log.
 */
export async function recoverLog(
  deps: RecoveryDeps,
  from: LogPosition | undefined,
  visit: (record: ScannedRecord) => void | Promise<void>,
): Promise<RecoveredLog> {
  const { found, nextSegment } = await findSegments(deps);
  try {
    const segments = withEnds(found);
    const last = [...segments.values()].at(-1);
    checkStart(from, last);
    let continues = false;
    for (const { id, header, size } of found) {
      const segment = segments.get(id)!;
      const start = startIn(segment, from);
      // This damage is plain without a scan, also in the part that is not replayed.
      const readable = header === undefined ? segmentHeaderAreaBytes : Math.max(size, segmentHeaderAreaBytes);
      const skipped = Math.min(start ?? segment.end, segment.end);
      if (readable < skipped) deps.onDamage({ segment: id, start: readable, end: skipped });
      if (start === undefined) continue;
      if (segment !== last || segment.header === undefined) await scanSealed(segment, start, visit, deps.onDamage);
      else continues = await replayLast(deps, segment, start, from, visit);
    }
    return { segments, last, continues, nextSegment: Math.max(nextSegment, (from?.segment ?? 0) + 1) };
  } catch (error) {
    await Promise.all(found.map(({ file }) => file.close()));
    throw error;
  }
}

async function findSegments(deps: RecoveryDeps): Promise<{ found: FoundSegment[]; nextSegment: number }> {
  const { fs, directory } = deps;
  const ids = (await fs.list(directory)).map(parseSegmentFileName).filter((id) => id !== undefined);
  ids.sort((a, b) => a - b);
  const found: FoundSegment[] = [];
  try {
    for (let at = 0; at < ids.length; at += segmentOpensCountMax) {
      const group = ids.slice(at, at + segmentOpensCountMax);
      const opened = await Promise.allSettled(group.map((id) => openSegment(deps, id)));
      for (const result of opened) if (result.status === 'fulfilled' && result.value) found.push(result.value);
      for (const result of opened) if (result.status === 'rejected') throw result.reason;
    }
    await makeLastWritable(deps, found);
    // Segments that were removed, here or by a process that could not finish, must not come back after later appends.
    await fs.syncDirectory(directory);
  } catch (error) {
    await Promise.all(found.map(({ file }) => file.close()));
    throw error;
  }
  return { found, nextSegment: (ids.at(-1) ?? 0) + 1 };
}

/** Removes the file and returns undefined if a crash or a failure interrupted the creation of the segment. */
async function openSegment(deps: RecoveryDeps, id: number): Promise<FoundSegment | undefined> {
  const { fs, directory } = deps;
  const path = join(directory, segmentFileName(id));
  const file = await fs.open(path, 'read');
  if (file === undefined) return undefined;
  try {
    const area = new Uint8Array(segmentHeaderAreaBytes);
    const got = await file.read(area, 0);
    const decoded = decodeSegmentHeader(area.subarray(0, got));
    const header = decoded?.segment === id ? decoded : undefined;
    const size = await file.size();
    if (header !== undefined || size > segmentHeaderAreaBytes) return { id, file: deps.pool.add(file), header, size };
  } catch (error) {
    await file.close();
    throw error;
  }
  await file.close();
  await fs.remove(path);
  return undefined;
}

/** Reopens the last segment for writing. Half-created segments must be gone, since one may have been last. */
async function makeLastWritable({ fs, pool }: RecoveryDeps, found: FoundSegment[]): Promise<void> {
  const last = found.at(-1);
  const file = last && (await fs.open(last.file.path, 'write'));
  if (file === undefined) return;
  found[found.length - 1] = { ...last!, file: pool.add(file, true) };
  await last!.file.close();
}

/**
 * Finds each segment's end from the next one's header. Without that header, the end is the file's size: either the next
 * segment was removed, after this file was truncated, or its header is damaged and the true end is unknown.
 */
export function withEnds(found: readonly FoundSegment[]): Map<number, Segment> {
  const ends = new Map<number, number>();
  for (const { header } of found) if (header !== undefined) ends.set(header.previousSegment, header.previousEnd);
  const lastId = found.at(-1)?.id;
  return new Map(
    found.map(({ id, file, header, size }) => {
      const sealed = id !== lastId;
      const end = Math.max(segmentHeaderAreaBytes, (sealed ? ends.get(id) : undefined) ?? size);
      return [id, new Segment(id, file, header, end, sealed)];
    }),
  );
}

function checkStart(from: LogPosition | undefined, last: Segment | undefined): void {
  const end: LogPosition = { segment: last?.id ?? 0, offset: last?.end ?? 0 };
  if (from === undefined || from.segment < end.segment) return;
  if (from.segment === end.segment && from.offset <= end.offset) return;
  const [requested, actual] = [from, end].map(({ segment, offset }) => `segment ${segment}, byte ${offset}`);
  throw new CairnError('out_of_range', `the log ends at ${actual}, before the replay position at ${requested}`);
}

/** The offset where a segment's replay starts; undefined if the whole segment precedes `from`. */
function startIn(segment: Segment, from: LogPosition | undefined): number | undefined {
  if (from === undefined || segment.id > from.segment) return segmentHeaderAreaBytes;
  return segment.id === from.segment ? from.offset : undefined;
}

/** Replays the last segment, finds its end and syncs it. Returns whether appends may continue in it. */
async function replayLast(
  { durableTo, onDamage }: RecoveryDeps,
  last: Segment,
  start: number,
  from: LogPosition | undefined,
  visit: (record: ScannedRecord) => void | Promise<void>,
): Promise<boolean> {
  const size = last.end;
  const tail = durableTo?.segment === last.id ? Math.max(start, Math.min(durableTo.offset, size)) : start;
  if (tail > start) await scanSealed(last, start, visit, onDamage, { scanEnd: tail });
  last.end = await scanTail(last, tail, visit, onDamage);
  await writeAgain(last, Math.max(start, segmentHeaderAreaBytes));
  await last.file.sync();
  const isKnownEnd = from?.segment === last.id && from.offset === size;
  return last.end === size && (isKnownEnd || last.isEmpty);
}

/**
 * Rewrites the replayed bytes unchanged. After an earlier process's failed sync, the page cache may hold bytes that the
 * kernel has stopped trying to write, and a sync alone would not persist them.
 */
async function writeAgain({ file, end }: Segment, start: number): Promise<void> {
  const buffer = new Uint8Array(Math.min(storeLimits.scanWindowBytes, Math.max(0, end - start)));
  try {
    for (let at = start; at < end; at += buffer.length) {
      const got = await file.read(buffer.subarray(0, Math.min(buffer.length, end - at)), at);
      await file.write([buffer.subarray(0, got)], at);
    }
  } catch (error) {
    // On some file systems even writing in place takes space, but a store must also open on a full disk.
    if (errorCode(error) !== 'no_space') throw error;
  }
}

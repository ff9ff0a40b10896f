// Scans the records of one segment, in one of two modes. Every byte of a sealed segment was once durable, so damage
// there is reported and the scan resumes at the next valid record. The last segment may have a torn tail, so the log
// ends at its first incomplete record. The exception is a valid record that follows by more than the size of one group
// commit, which proves that the damaged bytes were once durable.

import { assert } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { blockMatches } from './block-checksums.js';
import {
  decodeRecordHeader,
  headIsValid,
  recordAlignment,
  recordBytes,
  recordHeadBytes,
  recordHeadBytesMax,
  recordHeaderBytes,
  type ScannedRecord,
} from './record.js';
import { ScanWindow } from './scan-window.js';
import type { Segment } from './segment.js';
import { segmentHeaderAreaBytes } from './segment-header.js';

export interface ScanReport {
  readonly records: number;
  /** Bytes that belong to no valid record. */
  readonly damagedBytes: number;
  /** Runs of such bytes. */
  readonly damagedStretches: number;
}

/** A run of a sealed segment's bytes that belongs to no valid record. */
export interface DamagedStretch {
  readonly segment: number;
  readonly start: number;
  readonly end: number;
}

/**
 * Visits the records of [start, scanEnd) in order, without reading their payloads. Bytes missing from a truncated file
 * count as damaged. An I/O error fails the scan, since it does not prove damage.
 */
export async function scanSealed(
  segment: Segment,
  start: number,
  visit: (record: ScannedRecord) => void | Promise<void>,
  onDamage: (stretch: DamagedStretch) => void,
  { scanEnd = segment.end, buffer }: { readonly scanEnd?: number; readonly buffer?: Uint8Array } = {},
): Promise<ScanReport> {
  let offset = Math.max(start, segmentHeaderAreaBytes);
  const window = new ScanWindow(segment.file, offset, segment.end, buffer);
  let records = 0;
  let damagedBytes = 0;
  let damagedStretches = 0;
  let damagedFrom: number | undefined;
  let isAmongLongRecords = false;
  const endDamage = (end: number) => {
    if (damagedFrom === undefined) return;
    damagedBytes += end - damagedFrom;
    damagedStretches++;
    onDamage({ segment: segment.id, start: damagedFrom, end });
    damagedFrom = undefined;
  };
  while (offset < scanEnd) {
    if (!window.covers(offset, recordHeadBytesMax))
      await window.moveTo(offset, isAmongLongRecords ? 2 * recordHeadBytesMax : undefined);
    const record = recordAt(window, segment, offset);
    // After a long record, such as a file's chunk, a whole window would read mostly payload.
    isAmongLongRecords = record !== undefined && record.payloadBytes > storeLimits.packableBlobBytesMax;
    if (record === undefined) {
      damagedFrom ??= offset;
      offset = nextCandidate(window, offset + recordAlignment, segment);
      continue;
    }
    endDamage(offset);
    records++;
    const visited = visit(record);
    if (visited !== undefined) await visited;
    offset += record.place.length;
  }
  endDamage(scanEnd);
  return { records, damagedBytes, damagedStretches };
}

/**
 * Visits the records of the last segment from `start`, and returns the offset of the first record whose head or payload
 * is torn. Damage that was provably once durable is skipped, as in a sealed segment.
 */
export async function scanTail(
  segment: Segment,
  start: number,
  visit: (record: ScannedRecord) => void | Promise<void>,
  onDamage: (stretch: DamagedStretch) => void,
): Promise<number> {
  const wholeUntil = await scanWhole(segment, start, visit);
  if (wholeUntil === segment.end || segment.header?.durability !== 'disk') return wholeUntil;
  const later = await findRecord(segment, wholeUntil + storeLimits.groupCommitBytesMax);
  if (later === undefined) return wholeUntil;
  await scanSealed(segment, wholeUntil, visit, onDamage, { scanEnd: later });
  return scanTail(segment, later, visit, onDamage);
}

/** Visits records up to the first that is not whole, payload included, and returns where that one starts. */
async function scanWhole(
  segment: Segment,
  start: number,
  visit: (record: ScannedRecord) => void | Promise<void>,
): Promise<number> {
  let offset = Math.max(start, segmentHeaderAreaBytes);
  const window = new ScanWindow(segment.file, offset, segment.end);
  while (offset < segment.end) {
    if (!window.covers(offset, recordHeadBytesMax)) await window.moveTo(offset);
    const record = recordAt(window, segment, offset);
    if (record === undefined || !(await payloadIsWhole(window, record))) return offset;
    const visited = visit(record);
    if (visited !== undefined) await visited;
    offset += record.place.length;
  }
  return offset;
}

/** Where the first valid record at or after an offset starts. */
async function findRecord(segment: Segment, from: number): Promise<number | undefined> {
  let offset = Math.ceil(from / recordAlignment) * recordAlignment;
  const window = new ScanWindow(segment.file, offset, segment.end);
  while (offset < segment.end) {
    if (!window.covers(offset, recordHeadBytesMax)) await window.moveTo(offset);
    if (recordAt(window, segment, offset) !== undefined) return offset;
    offset = nextCandidate(window, offset + recordAlignment, segment);
  }
  return undefined;
}

/** The record that starts at `offset`, if it is valid and ends inside its segment. The window must cover its head. */
function recordAt(window: ScanWindow, segment: Segment, offset: number): ScannedRecord | undefined {
  if (segment.saltChecksum === undefined) return undefined;
  const bytes = window.bytes(offset, recordHeadBytesMax);
  const header = decodeRecordHeader(bytes, 0);
  if (header === undefined) return undefined;
  const { type, version, metaBytes, payloadBytes } = header;
  const headBytes = recordHeadBytes(metaBytes, payloadBytes);
  const length = recordBytes(metaBytes, payloadBytes);
  if (headBytes > bytes.length || offset + length > segment.end) return undefined;
  if (!headIsValid(bytes.subarray(0, headBytes), segment.saltChecksum, offset)) return undefined;
  const meta = bytes.slice(recordHeaderBytes, recordHeaderBytes + metaBytes);
  return { place: { segment: segment.id, offset, length }, type, version, meta, payloadBytes };
}

/** The next offset where a record may start: one with the marks of a header, or the first that the window does not cover. */
function nextCandidate(window: ScanWindow, from: number, segment: Segment): number {
  const bytes = window.bytes(from, storeLimits.scanWindowBytes);
  // The window is this short only at the end of the file.
  if (segment.saltChecksum === undefined || bytes.length < recordHeaderBytes) return segment.end;
  let at = 0;
  while (at + recordHeaderBytes <= bytes.length && decodeRecordHeader(bytes, at) === undefined) at += recordAlignment;
  return from + at;
}

async function payloadIsWhole(window: ScanWindow, record: ScannedRecord): Promise<boolean> {
  const { place, meta, payloadBytes } = record;
  const headBytes = recordHeadBytes(meta.length, payloadBytes);
  const tableAt = recordHeaderBytes + meta.length;
  // The table is copied when the payload is long, since the window then moves away from it.
  assert(window.covers(place.offset, headBytes), 'the head of a record was just read');
  const inPlace = window.covers(place.offset, place.length);
  const head = window.bytes(place.offset, headBytes);
  const table = inPlace ? head.subarray(tableAt) : head.slice(tableAt);
  for (let at = 0, index = 0; at < payloadBytes; at += storeLimits.blockBytes, index++) {
    const position = place.offset + headBytes + at;
    const length = Math.min(storeLimits.blockBytes, payloadBytes - at);
    if (!window.covers(position, length)) await window.moveTo(position);
    const block = window.bytes(position, length);
    if (block.length < length || !blockMatches(block, table, index)) return false;
  }
  return true;
}

// Encodes the records of one group commit for one vectored write. Heads, padding and small payloads are coalesced in a
// reused buffer; larger payloads are written from the caller's memory.

import { storeLimits } from '../../base/limits/store.js';
import { kib } from '../../base/units.js';
import { encodeRecordHead, type NewRecord, type RecordPlace, recordBytes, recordHeadBytes } from './record.js';
import type { Segment } from './segment.js';

/** Payloads up to this size are copied next to their record headers before the write. Larger ones are not copied. */
export const coalescedPayloadBytesMax = 8 * kib;

/** Receives the outcome of each record, in log order. `index` is the value that was passed to `enqueue`. */
export interface AppendObserver {
  /** If this throws a `CairnError`, `failed` is called with it, but the record stays in the log. */
  durable(index: number, place: RecordPlace): void;
  failed(index: number, error: unknown): void;
}

/** A record that is queued for the log. */
export class PendingAppend {
  /** Bytes of the whole record, its padding included. */
  readonly length: number;

  constructor(
    readonly record: NewRecord,
    readonly observer: AppendObserver,
    readonly index: number,
  ) {
    this.length = recordBytes(record.meta.length, record.payload.length);
  }

  get headBytes(): number {
    return recordHeadBytes(this.record.meta.length, this.record.payload.length);
  }
}

export class BatchEncoder {
  #coalesced = new Uint8Array(0);
  #view = new DataView(this.#coalesced.buffer);

  /** Encodes the records for the segment's end. Write the result before the next call, which reuses the buffer. */
  encode(batch: readonly PendingAppend[], segment: Segment, saltChecksum: number): Uint8Array[] {
    this.#makeSpace(batch);
    const coalesced = this.#coalesced;
    const pieces: Uint8Array[] = [];
    let offset = segment.end;
    let at = 0;
    let pieceStart = 0;
    for (const pending of batch) {
      const { record, headBytes, length } = pending;
      const { payload } = record;
      encodeRecordHead(this.#view, at, record, saltChecksum, offset);
      at += headBytes;
      if (isCoalesced(payload)) {
        coalesced.set(payload, at);
        at += payload.length;
      } else {
        pieces.push(coalesced.subarray(pieceStart, at), payload);
        pieceStart = at;
      }
      const end = at + length - headBytes - payload.length;
      while (at < end) coalesced[at++] = 0;
      offset += length;
    }
    if (pieceStart < at) pieces.push(coalesced.subarray(pieceStart, at));
    return pieces;
  }

  #makeSpace(batch: readonly PendingAppend[]): void {
    let bytes = 0;
    for (const { length, record } of batch)
      bytes += isCoalesced(record.payload) ? length : length - record.payload.length;
    if (bytes <= this.#coalesced.length) return;
    this.#coalesced = new Uint8Array(Math.min(2 * bytes, Math.max(bytes, storeLimits.groupCommitBytesMax)));
    this.#view = new DataView(this.#coalesced.buffer);
  }
}

function isCoalesced(payload: Uint8Array): boolean {
  return payload.length <= coalescedPayloadBytesMax;
}

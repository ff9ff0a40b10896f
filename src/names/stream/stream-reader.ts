// Reads a stream from some place on: first what is there, then what comes. A reader holds what it was given last, and nothing more,
// however slow it is.

import { refuseWhenCanceled } from '../../base/async/interruptible.js';
import type { BlobStore } from '../../base/blob-store.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { PieceSource, type StreamPieces } from './stream-pieces.js';
import { marksBehind, type RecordMark, type StreamRecord } from './stream-record.js';
import type { StreamPiece, StreamRow } from './stream-rows.js';
import type { StreamTails } from './stream-tails.js';

/** A record, or the rest of one that a reader began inside of. */
export interface PlacedRecord extends StreamRecord {
  readonly offset: number;
}

export interface StreamReaderDeps {
  readonly pieces: StreamPieces;
  readonly tails: StreamTails;
  readonly store: Pick<BlobStore, 'open'>;
  /** The stream's own row as it is now; undefined when the key has another stream, or none. */
  rowOf(stream: Pick<StreamRow, 'key' | 'id'>): Promise<StreamRow | undefined>;
  /** Aborts with a `CairnError` when this server stops: others go on where this one ends. */
  readonly leaving: AbortSignal;
}

export interface StreamPlace extends Pick<StreamRow, 'key' | 'id'> {
  readonly start: number;
  /** Ends there, or at the end of the stream if that comes first. */
  readonly end?: number | undefined;
  readonly signal: AbortSignal;
}

export class StreamReader {
  readonly #deps: StreamReaderDeps;
  readonly #place: StreamPlace;
  readonly #source: PieceSource;
  #at: number;
  #piece: StreamPiece | undefined;

  constructor(deps: StreamReaderDeps, place: StreamPlace) {
    this.#deps = deps;
    this.#place = place;
    this.#at = place.start;
    this.#source = new PieceSource(deps.pieces, deps.store, place.id);
  }

  /** The next bytes, as soon as there are any; undefined at the end. `not_found` when the stream has been removed. */
  async bytes(): Promise<Uint8Array | undefined> {
    const piece = await this.#ahead();
    if (piece === undefined) return undefined;
    const { end = piece.end } = this.#place;
    return this.#read(piece, Math.min(limits.followedBytesMax, piece.end - this.#at, end - this.#at));
  }

  /** The next records, at least one; undefined at the end. */
  async records(): Promise<readonly PlacedRecord[] | undefined> {
    const piece = await this.#ahead();
    if (piece === undefined) return undefined;
    const { end = piece.end } = this.#place;
    const most = Math.min(limits.followedBytesMax, end - this.#at);
    const marks: RecordMark[] = [];
    let length = 0;
    for (const mark of marksBehind(piece.marks, this.#at - piece.start)) {
      if (marks.length > 0 && length + mark.length > most) break;
      marks.push(mark);
      length += mark.length;
    }
    let offset = this.#at;
    const bytes = await this.#read(piece, length);
    return marks.map((mark) => {
      const start = offset - (this.#at - length);
      const record = { ...mark, offset, bytes: bytes.subarray(start, start + mark.length) };
      offset += mark.length;
      return record;
    });
  }

  close(): Promise<void> {
    return this.#source.close();
  }

  async #read(piece: StreamPiece, length: number): Promise<Uint8Array> {
    const bytes = await this.#whileItIsThere(this.#source.read(piece, this.#at, this.#at + length));
    this.#at += length;
    return bytes;
  }

  /** What a stream lacks that has been removed is not damaged. */
  async #whileItIsThere<T>(reading: Promise<T>): Promise<T> {
    try {
      return await reading;
    } catch (error) {
      if (errorCode(error) === 'corrupt' && (await this.#deps.rowOf(this.#place)) === undefined) throw removed();
      throw error;
    }
  }

  /** The piece that has the next byte. */
  async #ahead(): Promise<StreamPiece | undefined> {
    this.#refuseWhenOver();
    if (this.#piece !== undefined && this.#at < this.#piece.end && this.#at !== this.#place.end) return this.#piece;
    const end = await this.#extent();
    const found = end === undefined ? undefined : this.#deps.pieces.find(this.#place.id, this.#at, end);
    this.#piece = found && (await this.#whileItIsThere(found));
    return this.#piece;
  }

  /** How far the stream is, once that is beyond this reader; undefined at its end. */
  async #extent(): Promise<number | undefined> {
    const { tails, rowOf } = this.#deps;
    const { id } = this.#place;
    if (this.#at === this.#place.end) return undefined;
    for (;;) {
      this.#refuseWhenOver();
      const known = tails.find(id);
      if (known?.tail.state !== 'removed' && known !== undefined && known.tail.end > this.#at) return known.tail.end;
      if (known?.tail.state !== 'live') {
        const row = await rowOf(this.#place);
        if (row === undefined) throw removed();
        if (row.over !== undefined) return row.over.size > this.#at ? row.over.size : undefined;
      }
      await tails.changed(id, known, this.#place.signal);
    }
  }

  #refuseWhenOver(): void {
    refuseWhenCanceled(this.#place.signal);
    this.#deps.leaving.throwIfAborted();
  }
}

function removed(): CairnError {
  return new CairnError('not_found', 'the stream has been removed');
}

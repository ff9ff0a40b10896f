// Reads a stream from an offset, and then follows new appends. However slow a reader is, it buffers only its last read.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { streamLimits } from '../../base/limits/stream.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { PieceSource, type StreamPieces } from './stream-pieces.js';
import { marksAfter, type RecordMark, type StreamRecord } from './stream-record.js';
import type { StreamPiece, StreamRow } from './stream-rows.js';
import type { StreamTails } from './stream-tails.js';

/** A record, or its remainder if the reader started inside it. */
export interface PlacedRecord extends StreamRecord {
  readonly offset: number;
}

export interface StreamReaderDeps {
  readonly pieces: StreamPieces;
  readonly tails: StreamTails;
  readonly store: Pick<BlobStore, 'open'>;
  /** Reads the stream's current row. Returns undefined if the stream was removed or its key reused. */
  rowOf(stream: Pick<StreamRow, 'key' | 'id'>): Promise<StreamRow | undefined>;
  /** Aborts with a `CairnError` when this server stops, so that the client resumes on another. */
  readonly leaving: AbortSignal;
}

export interface StreamRead extends Pick<StreamRow, 'key' | 'id'> {
  readonly start: number;
  /** Reading stops here or at the end of the stream, whichever comes first. */
  readonly end?: number | undefined;
  readonly signal: AbortSignal;
}

export class StreamReader {
  readonly #range: StreamRead;
  readonly #source: PieceSource;
  #at: number;
  #piece: StreamPiece | undefined;

  constructor(
    private readonly deps: StreamReaderDeps,
    range: StreamRead,
  ) {
    this.#range = range;
    this.#at = range.start;
    this.#source = new PieceSource(deps.pieces, deps.store, range.id);
  }

  /** Waits for the next bytes. Returns undefined at the end, and throws `not_found` if the stream was removed. */
  async bytes(): Promise<Uint8Array | undefined> {
    const piece = await this.#ahead();
    if (piece === undefined) return undefined;
    const { end = piece.end } = this.#range;
    return this.#read(piece, Math.min(streamLimits.followedBytesMax, piece.end - this.#at, end - this.#at));
  }

  /** Waits for at least one record. Returns undefined at the end. */
  async records(): Promise<readonly PlacedRecord[] | undefined> {
    const piece = await this.#ahead();
    if (piece === undefined) return undefined;
    const { end = piece.end } = this.#range;
    const most = Math.min(streamLimits.followedBytesMax, end - this.#at);
    const marks: RecordMark[] = [];
    let length = 0;
    for (const mark of marksAfter(piece.marks, this.#at - piece.start)) {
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
    const bytes = await this.#unlessRemoved(this.#source.read(piece, this.#at, this.#at + length));
    this.#at += length;
    return bytes;
  }

  /** Reports missing data as `not_found` rather than `corrupt` if the stream was removed. */
  async #unlessRemoved<T>(reading: Promise<T>): Promise<T> {
    try {
      return await reading;
    } catch (error) {
      if (errorCode(error) === 'corrupt' && (await this.deps.rowOf(this.#range)) === undefined) throw removed();
      throw error;
    }
  }

  /** Returns the piece that contains the next byte. */
  async #ahead(): Promise<StreamPiece | undefined> {
    this.#throwIfEnded();
    if (this.#piece !== undefined && this.#at < this.#piece.end && this.#at !== this.#range.end) return this.#piece;
    const end = await this.#extent();
    const found = end === undefined ? undefined : this.deps.pieces.find(this.#range.id, this.#at, end);
    this.#piece = found && (await this.#unlessRemoved(found));
    return this.#piece;
  }

  /** Waits until the stream extends past the read position, and returns its size. Undefined at the end. */
  async #extent(): Promise<number | undefined> {
    const { tails, rowOf } = this.deps;
    const { id } = this.#range;
    if (this.#at === this.#range.end) return undefined;
    for (;;) {
      this.#throwIfEnded();
      const known = tails.find(id);
      if (known?.tail.state !== 'removed' && known !== undefined && known.tail.end > this.#at) return known.tail.end;
      if (known?.tail.state !== 'live') {
        const row = await rowOf(this.#range);
        if (row === undefined) throw removed();
        if (row.over !== undefined) return row.over.size > this.#at ? row.over.size : undefined;
      }
      await tails.changed(id, known, this.#range.signal);
    }
  }

  #throwIfEnded(): void {
    throwIfCanceled(this.#range.signal);
    this.deps.leaving.throwIfAborted();
  }
}

function removed(): CairnError {
  return new CairnError('not_found', 'the stream has been removed');
}

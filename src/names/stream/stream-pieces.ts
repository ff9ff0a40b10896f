// Locates and reads the pieces of streams. Readers that follow the end of a stream all want the same piece, so their
// reads are coalesced into one, from the nearest replica.

import { SingleFlight } from '../../base/async/single-flight.js';
import { concatBytes } from '../../base/bytes.js';
import { type BlobHash, formatHash, hashesEqual } from '../../base/digest.js';
import { damagedContent, lostContent } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { BlobHandle, BlobStore } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';
import { nextKey, prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { readRows } from '../../meta/within-ranges.js';
import { RecentPieces } from './recent-pieces.js';
import { marksAfter } from './stream-record.js';
import { decodePiece, type StreamPiece, streamKeys } from './stream-rows.js';

/** A reader within this many bytes of a stream's end shares the pieces that it loads with other readers. */
const sharedPieceBytesMax = 4 * mib;

export interface StreamPiecesDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly kv: Pick<KvStore, 'range'>;
}

export class StreamPieces {
  readonly #recent = new RecentPieces();
  /** In-flight shared reads, by stream and offset. */
  readonly #loading = new SingleFlight<StreamPiece>();

  constructor(private readonly deps: StreamPiecesDeps) {}

  /** Caches a piece that was just written, so that readers do not have to fetch it. */
  remember(id: string, piece: StreamPiece, bytes: Uint8Array): void {
    this.#recent.add(id, piece, bytes);
  }

  /** Finds the piece at `offset` in a stream of at least `end` bytes. The result may be trimmed to start there. */
  async find(id: string, offset: number, end: number): Promise<StreamPiece> {
    const recent = this.#recent.find(id, offset);
    if (recent !== undefined) return recent;
    if (end - offset > sharedPieceBytesMax) return this.stored(id, offset, true);
    return this.#loading.run(`${id}/${offset}`, () => this.#load(id, offset));
  }

  /** Looks up the piece at `offset` in the metadata. With `mayLag`, tries a stale read first. */
  async stored(id: string, offset: number, mayLag = false): Promise<StreamPiece> {
    const { end } = prefixRange(streamKeys.pieces(id));
    const range = { start: streamKeys.piece(id, offset + 1), end };
    for (const stale of mayLag ? [true, false] : [false]) {
      const [item] = (await this.deps.kv.range(range, { limit: 1, stale })).items;
      const piece = item && decodePiece(item.key, item.value);
      if (piece !== undefined && piece.start <= offset) return piece;
    }
    throw damagedContent(`the stream has no piece at offset ${offset}`);
  }

  /** Lists the pieces between two piece boundaries. */
  async between(id: string, start: number, end: number): Promise<StreamPiece[]> {
    const range = { start: streamKeys.piece(id, start + 1), end: nextKey(streamKeys.piece(id, end)) };
    const items = await readRows(this.deps.kv, range);
    return items.map(({ key, value }) => decodePiece(key, value));
  }

  /** Returns the bytes if they are cached. The caller must not modify them. */
  recentBytes(id: string, start: number, end: number): Uint8Array | undefined {
    return this.#recent.read(id, start, end);
  }

  async #load(id: string, offset: number): Promise<StreamPiece> {
    const source = new PieceSource(this, this.deps.store, id);
    try {
      const stored = await this.stored(id, offset, true);
      const bytes = await source.read(stored, offset, stored.end);
      const piece = { ...stored, start: offset, marks: marksAfter(stored.marks, offset - stored.start) };
      this.#recent.add(id, piece, bytes);
      return piece;
    } finally {
      await source.close();
    }
  }
}

/** Reads the pieces of one stream, keeping the most recently used blob open. */
export class PieceSource {
  #opened: { readonly hash: BlobHash; readonly handle: BlobHandle } | undefined;

  constructor(
    private readonly pieces: StreamPieces,
    private readonly store: Pick<BlobStore, 'open'>,
    private readonly id: string,
  ) {}

  /** Reads [`start`, `end`), which must be within the piece. The caller must not modify the bytes. */
  async read(piece: StreamPiece, start: number, end: number): Promise<Uint8Array> {
    const recent = this.pieces.recentBytes(this.id, start, end);
    if (recent !== undefined) return recent;
    const { handle, blobStart } = await this.#open(piece, start);
    const read: Uint8Array[] = [];
    for (let at = start; at < end; at += storeLimits.readBytesMax) {
      const range = { start: at - blobStart, end: Math.min(at + storeLimits.readBytesMax, end) - blobStart };
      read.push(await handle.read(range));
    }
    return concatBytes(read);
  }

  async close(): Promise<void> {
    const opened = this.#opened;
    this.#opened = undefined;
    await opened?.handle.close();
  }

  async #open(
    piece: StreamPiece,
    offset: number,
  ): Promise<{ readonly handle: BlobHandle; readonly blobStart: number }> {
    let { blob, blobStart } = piece;
    for (;;) {
      if (this.#opened !== undefined && hashesEqual(this.#opened.hash, blob)) break;
      await this.close();
      const handle = await this.store.open(blob);
      if (handle !== undefined) {
        this.#opened = { hash: blob, handle };
        break;
      }
      // The piece may have been merged into a larger one since it was looked up.
      const now = await this.pieces.stored(this.id, offset);
      if (hashesEqual(now.blob, blob)) throw lostContent(`blob ${formatHash(blob)} of a stream is missing`);
      ({ blob, blobStart } = now);
    }
    return { handle: this.#opened!.handle, blobStart };
  }
}

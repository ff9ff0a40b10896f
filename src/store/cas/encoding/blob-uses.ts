// Records, in memory that all threads share, when blobs were last read or written, and which chunked blobs are open.
// Blobs share cells by hash, so a blob may seem more in use than it is, but never less. Nothing here is persistent:
// after a start, every blob counts as just used. A cache has exact times, which replace these: see `deferTo`.

import type { BlobHash } from '../../../base/digest.js';
import { lowWord } from '../rows/table-slot.js';

/** Cells that record when blobs were last used, 4 bytes each, and cells that count the readers of chunked blobs. */
const lastUseCellsCount = 2 ** 21;
const chunkedReaderCellsCount = 2 ** 14;

export interface SharedBlobUses {
  /** Seconds since the start, as counted by `tick`. */
  readonly now: Uint32Array<SharedArrayBuffer>;
  readonly lastUse: Uint32Array<SharedArrayBuffer>;
  /** 1 if `lastUse` is unused, and so takes no physical memory. */
  readonly isDeferred: Uint8Array<SharedArrayBuffer>;
  readonly readers: Int32Array<SharedArrayBuffer>;
}

export class BlobUses {
  #source: Pick<BlobUses, 'idleSeconds'> | undefined;

  constructor(
    readonly shared: SharedBlobUses = {
      now: new Uint32Array(new SharedArrayBuffer(4)),
      lastUse: new Uint32Array(new SharedArrayBuffer(4 * lastUseCellsCount)),
      isDeferred: new Uint8Array(new SharedArrayBuffer(1)),
      readers: new Int32Array(new SharedArrayBuffer(4 * chunkedReaderCellsCount)),
    },
  ) {}

  /** Main thread only. Stops recording uses on all threads, and takes them from `source`. */
  deferTo(source: Pick<BlobUses, 'idleSeconds'>): void {
    this.#source = source;
    this.shared.isDeferred[0] = 1;
  }

  /** The main thread calls this once a second. */
  tick(): void {
    Atomics.add(this.shared.now, 0, 1);
  }

  /** Not atomic: a lost update only makes a blob seem a second colder. */
  touch(hash: BlobHash): void {
    const { now, lastUse, isDeferred } = this.shared;
    if (isDeferred[0] === 0) lastUse[cellOf(hash, lastUse)] = now[0]!;
  }

  idleSeconds(hash: BlobHash): number {
    const { now, lastUse } = this.shared;
    return this.#source?.idleSeconds(hash) ?? now[0]! - lastUse[cellOf(hash, lastUse)]!;
  }

  /** Counts a reader of a chunked blob. The returned function must be called once, when the reader is done. */
  addReader(hash: BlobHash): () => void {
    const { readers } = this.shared;
    const cell = cellOf(hash, readers);
    Atomics.add(readers, cell, 1);
    return () => void Atomics.sub(readers, cell, 1);
  }

  hasReaders(hash: BlobHash): boolean {
    const { readers } = this.shared;
    return Atomics.load(readers, cellOf(hash, readers)) > 0;
  }
}

/** The number of cells is a power of two. */
function cellOf(hash: BlobHash, cells: { readonly length: number }): number {
  return lowWord(hash, 4) & (cells.length - 1);
}

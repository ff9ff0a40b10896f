// The tail of an upload session: the bytes of its unfinished chunk, kept in the staging area with a checksum.

import { type Digest, parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { crc32 } from '../../../base/node/crc32.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { Staging, StagingArea } from '../../../base/store/staging.js';
import type { ChunkSpill } from '../chunk-spill.js';
import type { TailRow } from '../upload-rows.js';

export class StagedTail {
  private constructor(
    readonly name: string,
    private readonly staging: Staging,
    private checksum: number,
  ) {}

  /** Creates an empty tail, truncating any staged bytes of that name. */
  static async create(area: StagingArea, name: string): Promise<StagedTail> {
    const staging = await area.open(name, 0);
    if (staging === undefined) throw new CairnError('storage', `cannot create staging file ${name}`);
    return new StagedTail(name, staging, 0);
  }

  /** Opens the tail, or returns undefined if its bytes are gone. The caller must verify it with `isIntact`. */
  static async open(area: StagingArea, { name, size, checksum }: TailRow): Promise<StagedTail | undefined> {
    const staging = await area.open(name, size);
    return staging && new StagedTail(name, staging, checksum);
  }

  /** Stages a tail from the blob that another node saved it in. Returns undefined if there is no such blob. */
  static async fetch(
    area: StagingArea,
    { name, blob }: TailRow,
    store: Pick<BlobStore, 'open'>,
  ): Promise<StagedTail | undefined> {
    const handle = blob === undefined ? undefined : await store.open(parseHash(blob));
    if (handle === undefined) return undefined;
    const tail = await StagedTail.create(area, name);
    try {
      for await (const piece of blobPieces(handle)) await tail.append(piece);
      return tail;
    } catch (error) {
      await tail.close();
      throw error;
    } finally {
      await handle.close();
    }
  }

  get size(): number {
    return this.staging.size;
  }

  async append(bytes: Uint8Array): Promise<void> {
    if (bytes.length === 0) return;
    await this.staging.append(bytes);
    this.checksum = crc32(bytes, this.checksum);
  }

  /** The description of the bytes, for the session's row. */
  get row(): TailRow {
    return { name: this.name, size: this.size, checksum: this.checksum };
  }

  /** Makes the bytes durable, and returns their description. */
  async sync(): Promise<TailRow> {
    await this.staging.sync();
    return this.row;
  }

  /** Whether the staged bytes match the checksum. */
  async isIntact(): Promise<boolean> {
    let checksum = 0;
    for await (const piece of this.pieces()) checksum = crc32(piece, checksum);
    return checksum === this.checksum;
  }

  readAt(start: number): Promise<Uint8Array> {
    return this.staging.read({ start, end: Math.min(this.size, start + storeLimits.readBytesMax) });
  }

  async *pieces(): AsyncGenerator<Uint8Array> {
    for (let start = 0; start < this.size; start += storeLimits.readBytesMax) yield await this.readAt(start);
  }

  close(): Promise<void> {
    return this.staging.close();
  }
}

/** Spills a chunk to its session's tail, skipping the bytes that are already staged. */
export class TailSpill implements ChunkSpill {
  #size = 0;

  constructor(
    private readonly store: Pick<BlobStore, 'write'>,
    private readonly tail: StagedTail,
  ) {}

  async append(bytes: Uint8Array): Promise<void> {
    const staged = Math.max(0, Math.min(this.tail.size - this.#size, bytes.length));
    this.#size += bytes.length;
    await this.tail.append(bytes.subarray(staged));
  }

  async finish(): Promise<Digest> {
    return (await this.store.write(this.#whole(), { collectable: true })).digest;
  }

  /** Yields the chunk only. The tail may end with a byte that belongs to the next chunk. */
  async *#whole(): AsyncGenerator<Uint8Array> {
    let left = this.#size;
    for await (const piece of this.tail.pieces()) {
      yield piece.subarray(0, left);
      left -= Math.min(left, piece.length);
    }
  }

  /** Does nothing, since the tail belongs to the session. */
  async discard(): Promise<void> {}
}

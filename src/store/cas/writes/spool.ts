// Receives and hashes the bytes of one blob. Up to `packedBlobBytesMax` bytes stay in memory; a longer blob spills to a
// temporary file, with a checksum for each block. Nothing is visible until the store commits the blob. Large pieces are
// written directly and hashed during the write; small ones are buffered first. Between pieces a spool holds at most
// `spoolBufferBytes`, so that a thousand stalled writers stay cheap.

import type { Durability, WriteOptions } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';

import { limits } from '../../../base/limits.js';
import type { Hasher } from '../../../lib/blake3/hash-engine.js';
import { createHasher, digestBlob } from '../../../lib/blake3/hasher.js';
import { BlockChecksums } from '../../../lib/log/block-checksums.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import { SyncAhead } from '../files/sync-ahead.js';
import type { TemporaryFiles } from '../files/temporary-files.js';
import type { UploadOutboard } from '../outboards/upload-outboard.js';

export type Spooled =
  | { readonly kind: 'packed'; readonly digest: Digest; readonly bytes: Uint8Array }
  | { readonly kind: 'large'; readonly digest: Digest; readonly file: OpenFile; readonly checksums: Uint8Array };

/** The state of a spool that has spilled to a file. */
interface Spilled {
  readonly file: OpenFile;
  readonly hasher: Hasher;
  readonly checksums: BlockChecksums;
  /** Undefined in `memory` durability, which does not sync. */
  readonly ahead: SyncAhead | undefined;
  position: number;
}

const noBytes = new Uint8Array(0);
/** The initial buffer size for a blob that may be large, whose pieces may all bypass the buffer. */
const firstBufferBytes = 4096;

export class Spool {
  readonly #files: TemporaryFiles;
  readonly #durability: Durability;
  /** The most bytes that the blob can have. */
  readonly #sizeMax: number;
  readonly #announcedLarge: boolean;
  readonly #firstBufferBytes: number;
  /** Coalesces small pieces. It grows only as needed, since large pieces mostly bypass it. */
  #buffer: Uint8Array = noBytes;
  #buffered = 0;
  #size = 0;
  #spilled: Spilled | undefined;

  constructor(
    files: TemporaryFiles,
    { size }: Pick<WriteOptions, 'size'>,
    durability: Durability,
    private readonly outboard?: UploadOutboard,
  ) {
    this.#files = files;
    this.#durability = durability;
    this.#sizeMax = Math.min(size ?? limits.blobBytesMax, limits.blobBytesMax);
    this.#announcedLarge = (size ?? 0) > limits.packedBlobBytesMax;
    this.#firstBufferBytes = this.#announcedLarge ? firstBufferBytes : (size ?? firstBufferBytes);
  }

  /** Takes the next piece. Throws `digest_mismatch` or `too_large` as soon as there are more bytes than the blob can have. */
  async take(piece: Uint8Array): Promise<void> {
    this.#size += piece.length;
    if (this.#size > this.#sizeMax) this.#refuseSize();
    if (piece.length >= limits.spoolBufferedBytesMax && this.#isLarge) {
      const buffered = this.#buffer.subarray(0, this.#buffered);
      this.#buffer = noBytes;
      this.#buffered = 0;
      await this.#spill([buffered, piece]);
      return;
    }
    if (this.#buffered + piece.length > limits.spoolBufferBytes) await this.#flush();
    this.#append(piece);
  }

  /** Whether the blob is too large to be packed, by its bytes so far or by its announced size. */
  get #isLarge(): boolean {
    return this.#spilled !== undefined || this.#size > limits.packedBlobBytesMax || this.#announcedLarge;
  }

  #refuseSize(): never {
    if (this.#sizeMax === limits.blobBytesMax) {
      throw new CairnError('too_large', `a blob must not exceed ${limits.blobBytesMax} bytes`);
    }
    throw new CairnError('digest_mismatch', `expected ${this.#sizeMax} bytes, got more`);
  }

  #append(piece: Uint8Array): void {
    const needed = this.#buffered + piece.length;
    if (needed > this.#buffer.length) {
      const wanted = Math.max(needed, 2 * this.#buffer.length, this.#firstBufferBytes);
      const grown = new Uint8Array(Math.min(wanted, limits.spoolBufferBytes));
      grown.set(this.#buffer.subarray(0, this.#buffered));
      this.#buffer = grown;
    }
    this.#buffer.set(piece, this.#buffered);
    this.#buffered = needed;
  }

  async #flush(): Promise<void> {
    if (this.#buffered === 0) return;
    const bytes = this.#buffer.subarray(0, this.#buffered);
    this.#buffered = 0;
    await this.#spill([bytes]);
  }

  async #spill(pieces: readonly Uint8Array[]): Promise<void> {
    this.#files.refuseWhenFull();
    this.#spilled ??= await this.#beginFile();
    const { file, hasher, checksums, ahead, position } = this.#spilled;
    const written = file.write(pieces, position);
    for (const piece of pieces) {
      this.#spilled.position += piece.length;
      hasher.update(piece);
      checksums.update(piece);
    }
    await written;
    ahead?.wrote(this.#spilled.position - position);
    await this.outboard?.flush();
  }

  async #beginFile(): Promise<Spilled> {
    const file = await this.#files.create();
    const ahead = this.#durability === 'memory' ? undefined : new SyncAhead(file);
    const hasher = this.outboard?.createHasher() ?? createHasher();
    return { file, hasher, checksums: new BlockChecksums(), ahead, position: 0 };
  }

  /** Returns the whole blob, which the caller must commit, or drop with `dropSpooled`. */
  async finish(): Promise<Spooled> {
    if (this.#spilled === undefined && this.#size <= limits.packedBlobBytesMax) {
      const bytes = this.#buffer.subarray(0, this.#buffered);
      return { kind: 'packed', digest: digestBlob(bytes), bytes };
    }
    await this.#flush();
    const { file, hasher, checksums, ahead } = this.#spilled!;
    await ahead?.finish();
    this.#spilled = undefined;
    return { kind: 'large', digest: hasher.digest(), file, checksums: checksums.finish() };
  }

  /** Ends an unfinished spool and removes what it wrote. Does nothing after `finish`. */
  async discard(): Promise<void> {
    const spilled = this.#spilled;
    if (spilled === undefined) return;
    this.#spilled = undefined;
    spilled.hasher.discard();
    // The write has failed already, so a failed sync says nothing new.
    await spilled.ahead?.finish().catch(() => {});
    await this.#files.remove(spilled.file);
  }
}

/** Removes what a finished spool left in `temp/`, if anything. */
export async function dropSpooled(files: TemporaryFiles, spooled: Spooled): Promise<void> {
  if (spooled.kind === 'large') await files.remove(spooled.file);
}

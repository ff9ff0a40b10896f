// Like `Spool`, for a blob that arrives as the frames that another store keeps. It stores them unchanged, and hashes what
// they decompress to. Anything but one valid frame for each block fails with `digest_mismatch`.

import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { createHasher } from '../../../lib/blake3/hasher.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import { frameBytesMax, splitFrames } from '../../../lib/zstd/frame-format.js';
import { takeTurn } from '../../../lib/zstd/take-turn.js';
import { decompress } from '../../../lib/zstd/zstd.js';
import { isCompressibleSize } from '../encoding/compress-blob.js';
import { FrameTable } from '../encoding/frame-table.js';
import type { TemporaryFiles } from '../files/temporary-files.js';
import { roundStoredSize } from '../rows/table-slot.js';
import type { Spooled } from './spool.js';

const { blockBytes } = storeLimits;

/** Shared by all spools, since decoding is synchronous. */
const decoded = new Uint8Array(blockBytes);

export class FrameSpool {
  readonly #table = FrameTable.empty(1);
  readonly #hasher = createHasher();
  #isHashing = true;
  #decodedBytes = 0;
  /** The only frame of a packed blob, or the file of a larger one. */
  #frame: Uint8Array | undefined;
  #file: OpenFile | undefined;

  constructor(
    private readonly files: TemporaryFiles,
    private readonly size: number,
  ) {}

  async take(frame: Uint8Array): Promise<void> {
    if (frame.length === 0) return;
    const length = Math.min(blockBytes, this.size - this.#decodedBytes);
    if (!isCompressibleSize(this.size)) throw mismatch('a blob of this size is never compressed');
    if (length === 0 || frame.length > frameBytesMax(length)) throw mismatch('they are too long');
    await takeTurn(length);
    this.#hasher.update(decode(frame, length));
    this.#decodedBytes += length;
    const position = this.#table.storedSize;
    this.#table.append(frame);
    if (this.size <= storeLimits.packedBlobBytesMax) {
      this.#frame = new Uint8Array(frame);
      return;
    }
    this.files.refuseWhenFull();
    this.#file ??= await this.files.create();
    await this.#file.write([frame], position);
  }

  async finish(): Promise<Spooled> {
    const { storedSize, bytes: table } = this.#table;
    if (this.#decodedBytes < this.size) throw mismatch('they end too early');
    if (roundStoredSize(this.size, storedSize) >= this.size) throw mismatch('they save nothing');
    this.#isHashing = false;
    const [digest, file] = [this.#hasher.digest(), this.#file];
    if (file === undefined) return { kind: 'packed', digest, bytes: this.#frame!, form: [storedSize] };
    return { kind: 'large', digest, file, table, storedSize };
  }

  /** Does nothing after `finish`. */
  async close(): Promise<void> {
    if (!this.#isHashing) return;
    this.#isHashing = false;
    this.#hasher.discard();
    if (this.#file !== undefined) await this.files.remove(this.#file);
  }
}

function decode(frame: Uint8Array, length: number): Uint8Array {
  try {
    const [first] = splitFrames(frame);
    if (first?.bytes.length === frame.length) return decompress(frame, length, decoded);
  } catch (cause) {
    throw mismatch('one is invalid', cause);
  }
  throw mismatch('a block has more than one');
}

function mismatch(reason: string, cause?: unknown): CairnError {
  return new CairnError('digest_mismatch', `the frames do not form the blob: ${reason}`, { cause });
}

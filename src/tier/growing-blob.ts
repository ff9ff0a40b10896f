// The bytes of a blob that is passing through a tier. One writer appends, and any number of readers follow at their own
// pace. The first block stays in memory, and the rest goes to a temporary file, which is never synced.

import { targetFor } from '../base/bytes.js';
import type { Digest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { callLimits } from '../base/limits/call.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { storeLimits } from '../base/limits/store.js';
import type { ByteRange } from '../base/range.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { TemporaryFiles } from '../store/cas/files/temporary-files.js';

export class GrowingBlob {
  readonly #head: Uint8Array;
  #file: Awaited<ReturnType<TemporaryFiles['create']>> | undefined;
  readonly #reads = new Set<Promise<number>>();
  #length = 0;
  #state: 'growing' | 'complete' | 'stopped' | 'removed' = 'growing';
  #changed = Promise.withResolvers<void>();

  constructor(
    private readonly temporary: Pick<TemporaryFiles, 'create' | 'remove'>,
    sizeMax: number = protocolLimits.blobBytesMax,
  ) {
    this.#head = new Uint8Array(Math.min(sizeMax, storeLimits.blockBytes));
  }

  get length(): number {
    return this.#length;
  }

  async append(piece: Uint8Array): Promise<void> {
    const inHead = Math.max(0, Math.min(piece.length, this.#head.length - this.#length));
    if (inHead > 0) this.#head.set(piece.subarray(0, inHead), this.#length);
    if (inHead < piece.length) {
      this.#file ??= await this.temporary.create();
      await this.#file.write([piece.subarray(inHead)], this.#length + inHead - this.#head.length);
    }
    this.#length += piece.length;
    this.#wake();
  }

  /** Nothing more will be appended. */
  end(state: 'complete' | 'stopped'): void {
    this.#state = state;
    this.#wake();
  }

  #wake(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers<void>();
  }

  /** Waits for this many bytes. False if they will never arrive. */
  async reaches(length: number): Promise<boolean> {
    while (this.#length < length && this.#state === 'growing') await this.#changed.promise;
    return this.#length >= length;
  }

  /** The bytes must have arrived. */
  async read({ start, end }: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    if (this.#state === 'removed') throw interrupted();
    const bytes = targetFor(end - start, scratch);
    const fromHead = this.#head.subarray(start, end);
    bytes.set(fromHead);
    const rest = bytes.subarray(fromHead.length);
    if (rest.length === 0) return bytes;
    const reading = this.#file!.read(rest, start + fromHead.length - this.#head.length);
    this.#reads.add(reading);
    if ((await reading.finally(() => this.#reads.delete(reading))) === rest.length) return bytes;
    throw new CairnError('storage', 'a temporary file is too short');
  }

  /** Yields all bytes as they arrive. Throws instead of ending unless the blob is complete. Each piece reuses `scratch`. */
  async *pieces(scratch?: Uint8Array): AsyncGenerator<Uint8Array> {
    for (let start = 0; await this.reaches(start + 1);) {
      const end = Math.min(this.#length, start + callLimits.downloadMessageBytesMax);
      yield await this.read({ start, end }, scratch);
      start = end;
    }
    if (this.#state !== 'complete') throw interrupted();
  }

  /** Stores the bytes as they arrive. */
  async copyTo(local: Pick<BlobStore, 'write'>, expect: Digest): Promise<void> {
    // Not from the pool, because a write that ends early may leave a read in flight.
    const scratch =
      expect.size > callLimits.downloadMessageBytesMax ? new Uint8Array(callLimits.downloadMessageBytesMax) : undefined;
    await local.write(this.pieces(scratch), { expect });
  }

  /** No `append` may be in flight. */
  async remove(): Promise<void> {
    this.#state = 'removed';
    this.#wake();
    await Promise.allSettled(this.#reads);
    if (this.#file !== undefined) await this.temporary.remove(this.#file);
  }
}

function interrupted(): CairnError {
  return new CairnError('canceled', 'the transfer of the blob was interrupted');
}

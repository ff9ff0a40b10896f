// A `BlobStore` decorator that verifies the inner store's results, and fails with `corrupt` if they are wrong. It
// checks:
//   - writes: the returned digest against the source's bytes, or only against `expect` if the store already had the
//     blob and did not read the whole source;
//   - handles: the hash against the requested one;
//   - reads: the length;
//   - whole blobs: the digest of contiguous reads on one handle from offset 0 to the end. On a mismatch the last read
//     fails. A read at 0 starts a new run, any other jump ends the run, and empty reads are ignored. Concurrent reads
//     count in order of completion.
// It cannot check isolated ranges, `localPath`, `stat` or `list`.

import { type BlobHash, type Digest, formatHash, hashesEqual, toDigest } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import type { ByteRange } from '../../../src/base/range.js';
import type {
  BlobHandle,
  BlobSource,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../../src/base/store/blob-store.js';
import { ForwardingStore } from '../../../src/base/store/forwarding-store.js';
import type { Hasher } from '../../../src/lib/blake3/hash-engine.js';
import { createHasher, digestBlob } from '../../../src/lib/blake3/hasher.js';

export class VerifyingStore extends ForwardingStore {
  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    if (source instanceof Uint8Array) {
      const result = await this.store.write(source, options);
      checkSame('a write', digestBlob(source), result.digest);
      return result;
    }
    const hashing = new HashingSource(source);
    try {
      const result = await this.store.write(hashing, options);
      const { hash, size = result.digest.size } = hashing.digest() ?? options?.expect ?? result.digest;
      checkSame('a write', toDigest(hash, size), result.digest);
      return result;
    } finally {
      hashing.discard();
    }
  }

  override async writeMany(
    blobs: readonly NamedBlob[],
    options?: WriteManyOptions,
  ): Promise<(WriteResult | CairnError)[]> {
    const results = await this.store.writeMany(blobs, options);
    return results.map((result, index) => {
      if (result instanceof CairnError) return result;
      try {
        checkSame('a write', digestBlob(blobs[index]!.bytes), result.digest);
        return result;
      } catch (error) {
        return error as CairnError;
      }
    });
  }

  override async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    const handle = await this.store.open(hash);
    if (handle === undefined) return undefined;
    if (!hashesEqual(hash, handle.digest.hash)) {
      await handle.close();
      throw new CairnError('corrupt', `asked for ${formatHash(hash)}, got ${formatHash(handle.digest.hash)}`);
    }
    return new VerifyingHandle(handle);
  }

  override readRangeNow(): undefined {
    return undefined;
  }

  override readNow(): undefined {
    return undefined;
  }
}

function checkSame(what: string, actual: Digest, claimed: Digest): void {
  if (actual.size === claimed.size && hashesEqual(actual.hash, claimed.hash)) return;
  const [is, said] = [actual, claimed].map(({ hash, size }) => `${formatHash(hash)} (${size} bytes)`);
  throw new CairnError('corrupt', `${what} gave ${is} under the name ${said}`);
}

/** Hashes a source's pieces as they pass. */
class HashingSource implements AsyncIterable<Uint8Array> {
  readonly #source: AsyncIterable<Uint8Array>;
  #hasher: Hasher | undefined;
  #complete: Digest | undefined;

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source;
    this.#hasher = createHasher();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const piece of this.#source) {
      this.#hasher?.update(piece);
      yield piece;
    }
    this.#complete = this.#hasher?.digest();
    this.#hasher = undefined;
  }

  /** Undefined unless the source was read to its end. */
  digest(): Digest | undefined {
    return this.#complete;
  }

  discard(): void {
    this.#hasher?.discard();
    this.#hasher = undefined;
  }
}

class VerifyingHandle implements BlobHandle {
  readonly #handle: BlobHandle;
  /** Hashes the current run of reads; undefined if there is none. */
  #hasher: Hasher | undefined;
  #hashedBytes = 0;
  #closed = false;

  constructor(handle: BlobHandle) {
    this.#handle = handle;
  }

  get digest(): Digest {
    return this.#handle.digest;
  }

  get localPath(): string | undefined {
    return this.#handle.localPath;
  }

  async read(range: ByteRange): Promise<Uint8Array> {
    const bytes = await this.#handle.read(range);
    if (bytes.length !== range.end - range.start) {
      throw new CairnError('corrupt', `asked for ${range.end - range.start} bytes, got ${bytes.length}`);
    }
    if (bytes.length > 0 && !this.#closed) this.#follow(range.start, bytes);
    return bytes;
  }

  #follow(start: number, bytes: Uint8Array): void {
    if (start === 0) {
      this.#stop();
      this.#hasher = createHasher();
    } else if (start !== this.#hashedBytes) {
      this.#stop();
    }
    if (this.#hasher === undefined) return;
    this.#hasher.update(bytes);
    this.#hashedBytes = start + bytes.length;
    if (this.#hashedBytes < this.digest.size) return;
    const actual = this.#hasher.digest();
    this.#hasher = undefined;
    checkSame('reading', actual, this.digest);
  }

  #stop(): void {
    this.#hasher?.discard();
    this.#hasher = undefined;
    this.#hashedBytes = 0;
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#stop();
    await this.#handle.close();
  }
}

// A `BlobStore` that checks the answers of the store behind it, and fails with `corrupt` if they are wrong. It checks
//   - writes: the digest in the answer against the bytes that passed through. If the store did not read the source to
//     its end, because it had the blob already, the digest is only compared with `expect`;
//   - handles: the hash of the digest against the one that was asked for;
//   - reads: the length;
//   - whole blobs: the digest of all reads on one handle that begin at 0 and go on without gaps to the end, however long
//     each is. If it is wrong, the last of them fails. A read elsewhere ends such a run, a read at 0 begins a new one,
//     and empty reads do not count. Reads under way at the same time count in the order in which they are answered.
// It cannot check single ranges, `localPath`, and what `stat` and `list` say.

import type {
  BlobHandle,
  BlobSource,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../src/base/blob-store.js';
import { type BlobHash, type Digest, formatHash, hashesEqual, toDigest } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import { ForwardingStore } from '../../src/base/forwarding-store.js';
import type { ByteRange } from '../../src/base/range.js';
import type { Hasher } from '../../src/lib/blake3/hash-engine.js';
import { createHasher, digestBlob } from '../../src/lib/blake3/hasher.js';

export class VerifyingStore extends ForwardingStore {
  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    if (source instanceof Uint8Array) {
      const result = await this.store.write(source, options);
      checkSame('a write', digestBlob(source), result.digest);
      return result;
    }
    const witness = new Witness(source);
    try {
      const result = await this.store.write(witness, options);
      const { hash, size = result.digest.size } = witness.digest() ?? options?.expect ?? result.digest;
      checkSame('a write', toDigest(hash, size), result.digest);
      return result;
    } finally {
      witness.discard();
    }
  }

  override async writeMany(
    blobs: readonly NamedBlob[],
    options?: WriteManyOptions,
  ): Promise<(WriteResult | CairnError)[]> {
    const answers = await this.store.writeMany(blobs, options);
    return answers.map((answer, index) => {
      if (answer instanceof CairnError) return answer;
      try {
        checkSame('a write', digestBlob(blobs[index]!.bytes), answer.digest);
        return answer;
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
class Witness implements AsyncIterable<Uint8Array> {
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

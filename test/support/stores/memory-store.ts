// A `BlobStore` in memory, for tests and as the simplest implementation of the interface.

import { Interruptible, throwIfCanceled } from '../../../src/base/async/interruptible.js';
import { concatBytes } from '../../../src/base/bytes.js';
import { type BlobHash, type Digest, emptyDigest, hashHex } from '../../../src/base/digest.js';
import { assert, CairnError } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import type { ByteRange } from '../../../src/base/range.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../../src/base/store/blob-store.js';
import { checkExpected, type ExpectedBlob } from '../../../src/base/store/expected-blob.js';
import { refuseMoreReplicas } from '../../../src/base/store/replicas-min.js';
import { writeEach } from '../../../src/base/store/write-each.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';

interface Held {
  readonly digest: Digest;
  readonly bytes: Uint8Array;
  readonly collectable?: true | undefined;
}

const emptyHex = hashHex(emptyDigest.hash);
const emptyBlob: Held = { digest: emptyDigest, bytes: new Uint8Array(0) };

export class MemoryStore implements BlobStore {
  readonly #blobs = new Map<string, Held>();
  readonly #writes = new Set<Promise<WriteResult>>();
  #closed = false;

  #find(hash: BlobHash): Held | undefined {
    const hex = hashHex(hash);
    return hex === emptyHex ? emptyBlob : this.#blobs.get(hex);
  }

  #refuseWhenClosed(): void {
    if (this.#closed) throw new CairnError('unavailable', 'the store is closed');
  }

  async stat(hashes: readonly BlobHash[], { intent, copiesMin }: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, { copiesMin });
    return hashes.map((hash) => {
      const held = this.#find(hash);
      return held === undefined || (intent === 'keep' && held.collectable) ? undefined : { size: held.digest.size };
    });
  }

  async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    this.#refuseWhenClosed();
    const held = this.#find(hash);
    return held && new MemoryHandle(held);
  }

  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, options);
    const write = this.#write(source, options);
    this.#writes.add(write);
    try {
      return await write;
    } finally {
      this.#writes.delete(write);
    }
  }

  async writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    this.#refuseWhenClosed();
    return writeEach(this, blobs, options);
  }

  async #write(source: BlobSource, { expect, signal, collectable }: WriteOptions): Promise<WriteResult> {
    const bytes = await collect(source, expect, signal);
    const digest = digestBlob(bytes);
    checkExpected(expect, digest);
    throwIfCanceled(signal);
    const held = this.#find(digest.hash);
    const existed = held !== undefined && (collectable !== undefined || !held.collectable);
    if (!existed) this.#blobs.set(hashHex(digest.hash), { digest, bytes, collectable: collectable && true });
    return { digest, existed, durability: 'memory' };
  }

  async delete(hashes: readonly BlobHash[], { collectableOnly, isHeld }: DeleteOptions = {}): Promise<boolean[]> {
    this.#refuseWhenClosed();
    const isEligible = (hash: BlobHash) =>
      (!collectableOnly || this.#find(hash)?.collectable === true) && !isHeld?.(hash);
    return hashes.map((hash) => isEligible(hash) && this.#blobs.delete(hashHex(hash)));
  }

  async list({ after, limit, collectableOnly }: ListOptions): Promise<Digest[]> {
    this.#refuseWhenClosed();
    const from = after === undefined ? '' : hashHex(after);
    const later = [...this.#blobs]
      .filter(([hex, { collectable }]) => hex > from && (collectable || !collectableOnly))
      .sort();
    return later.slice(0, limit).map(([, { digest }]) => digest);
  }

  async usage(): Promise<StoreUsage> {
    this.#refuseWhenClosed();
    let bytes = 0;
    for (const held of this.#blobs.values()) bytes += held.digest.size;
    return { blobs: this.#blobs.size, bytes };
  }

  async close(): Promise<void> {
    this.#closed = true;
    await Promise.allSettled(this.#writes);
  }
}

class MemoryHandle implements BlobHandle {
  readonly localPath = undefined;
  readonly #held: Held;
  #closed = false;

  constructor(held: Held) {
    this.#held = held;
  }

  get digest(): Digest {
    return this.#held.digest;
  }

  async read({ start, end }: ByteRange): Promise<Uint8Array> {
    assert(!this.#closed, 'a closed handle is not read');
    assert(start >= 0 && start <= end && end <= this.digest.size, `${start}–${end} is inside the blob`);
    assert(end - start <= storeLimits.readBytesMax, 'a read is at most readBytesMax long');
    return this.#held.bytes.slice(start, end);
  }

  async close(): Promise<void> {
    this.#closed = true;
  }
}

/** Copies the bytes of a source. Fails as soon as there are more than expected, or the signal aborts. */
async function collect(
  source: BlobSource,
  expect: ExpectedBlob | undefined,
  signal: AbortSignal | undefined,
): Promise<Uint8Array> {
  throwIfCanceled(signal);
  if (source instanceof Uint8Array) return new Uint8Array(source);
  const reader = new Interruptible(source);
  const cancel = () =>
    reader.interrupt(new CairnError('canceled', 'the write was canceled', { cause: signal?.reason }));
  signal?.addEventListener('abort', cancel);
  try {
    const pieces: Uint8Array[] = [];
    let size = 0;
    for (let piece = await reader.next(); piece !== undefined; piece = await reader.next()) {
      size += piece.length;
      if (expect?.size !== undefined && size > expect.size) {
        throw new CairnError('digest_mismatch', `expected ${expect.size} bytes, got more`);
      }
      // Not `slice`, which shares memory if the piece is a `Buffer`.
      pieces.push(new Uint8Array(piece));
    }
    return concatBytes(pieces);
  } finally {
    signal?.removeEventListener('abort', cancel);
    reader.abandon();
  }
}

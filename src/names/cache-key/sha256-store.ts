// A view of the store that addresses blobs by SHA-256, as most build tools do. A write computes both hashes in one
// pass, stores the blob once, and records an alias from the SHA-256 to it. An alias is never wrong, but its blob may
// have been deleted.

import { createHash, hash as hashOnce } from 'node:crypto';
import { allDone } from '../../base/async/all-done.js';
import { Interruptible } from '../../base/async/interruptible.js';
import {
  type BlobHash,
  type Digest,
  emptyDigest,
  hashesEqual,
  hashOfKey,
  parseHash,
  toDigest,
  toHash,
} from '../../base/digest.js';
import { assert, CairnError } from '../../base/errors.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  Durability,
  NamedBlob,
  NamedBlobs,
  OpenOptions,
  StatOptions,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { checkExpected, type ExpectedBlob } from '../../base/store/expected-blob.js';
import type { KeyReadOptions, KeyRecord, KeyRecordStore } from '../../base/store/key-record-store.js';
import { isReadLookup } from '../../base/store/readable-blobs.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { decodeTarget, encodeAlias, isAlias } from './target.js';

export interface Sha256StoreDeps {
  readonly store: NamedBlobs;
  readonly keyRecords: KeyRecordStore;
  /** The durability of `store`. */
  readonly durability: Durability;
}

export const emptySha256 = parseHash('e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855');

export class Sha256Store implements NamedBlobs {
  readonly hashName = 'sha256';

  constructor(private readonly deps: Sha256StoreDeps) {}

  async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    const blobs = await findAliased(this.deps.keyRecords, hashes, { provesAbsence: isReadLookup(options) });
    const known = blobs.filter((blob) => blob !== undefined);
    const stats = await this.deps.store.stat(
      known.map(({ hash }) => hash),
      options,
    );
    let next = 0;
    return blobs.map((blob) => blob && stats[next++]);
  }

  async open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    const [blob] = await findAliased(this.deps.keyRecords, [hash], { provesAbsence: true });
    const handle = blob && (await this.deps.store.open(blob.hash, options?.intactOnly && options));
    return (
      handle && {
        digest: toDigest(hash, handle.digest.size),
        localPath: handle.localPath,
        willRead: handle.willRead,
        read: (range, scratch) => handle.read(range, scratch),
        ...(handle.readCompressed && { readCompressed: handle.readCompressed.bind(handle) }),
        close: () => handle.close(),
      }
    );
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    const alias = this.deps.keyRecords.readNow?.(hash);
    return alias && isAlias(alias) ? this.deps.store.readNow?.(decodeTarget(alias).hash, target) : undefined;
  }

  /** Requires `expect`, the SHA-256 under which the blob is stored. */
  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect } = options;
    assert(expect !== undefined, 'a SHA-256 write requires an expected digest');
    if (!(source instanceof Uint8Array)) return this.#writeStream(source, expect, options);
    const digest = toDigest(expect.hash, expect.size ?? source.length);
    const [result] = await this.writeMany([{ digest, bytes: source }], options);
    if (result instanceof CairnError) throw result;
    return result!;
  }

  async #writeStream(
    source: AsyncIterable<Uint8Array>,
    expect: ExpectedBlob,
    options: WriteOptions,
  ): Promise<WriteResult> {
    const { store, keyRecords, durability } = this.deps;
    const pieces = new Interruptible(source);
    const waiting = new AbortController();
    // Without a reason, each call would create an exception with its stack.
    const stopWaiting = () => waiting.abort('the upload has ended');
    let overtakenBy: WriteResult | undefined;
    const watchForConcurrentWrite = async () => {
      await keyRecords.written(expect.hash, waiting.signal);
      const [stored] = waiting.signal.aborted ? [] : await this.stat([expect.hash], { intent: 'keep', verifies: true });
      if (stored === undefined || waiting.signal.aborted) return;
      overtakenBy = { digest: toDigest(expect.hash, stored.size), existed: true, durability };
      pieces.interrupt(new CairnError('already_exists', 'a concurrent upload stored the blob first'));
    };
    // If the check fails, this upload simply runs to completion.
    if (!options.readsAll) watchForConcurrentWrite().catch(() => {});
    let alias: KeyRecord | undefined;
    // The alias is written even if it exists, because concurrent uploads of the same bytes wait for that write. It keeps
    // the bytes of a known alias, which may protect the blob from eviction.
    const aliasOf = async (blob: Digest) => {
      stopWaiting();
      const [known] = await keyRecords.read([expect.hash]);
      alias = { key: expect.hash, bytes: known ?? encodeAlias(blob) };
      return alias;
    };
    try {
      const { digest, ...result } = await store.write(checkedSha256(pieces, expect), {
        ...options,
        expect: undefined,
        size: expect.size,
        keyRecordOf: aliasOf,
      });
      // If the store has committed the alias, `keep` writes only where replication has begun meanwhile.
      await (alias ? keyRecords.keep([alias]) : keyRecords.write([await aliasOf(digest)]));
      return { ...result, digest: toDigest(expect.hash, digest.size) };
    } catch (error) {
      if (overtakenBy === undefined) throw error;
      checkExpected(expect, overtakenBy.digest, 'sha256');
      return overtakenBy;
    } finally {
      stopWaiting();
    }
  }

  async writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const { store, keyRecords } = this.deps;
    const refused = blobs.map(sha256Refusal);
    const good = blobs.filter((_, index) => refused[index] === undefined);
    const named = good.map(({ bytes, frame }) => ({ digest: digestBlob(bytes), bytes, frame }));
    const names = good
      .map(({ digest }, index): KeyRecord => ({ key: digest.hash, bytes: encodeAlias(named[index]!.digest) }))
      .filter(({ key }) => !hashesEqual(key, emptySha256));
    // Write both concurrently, so that they wait for the disk only once. Replicas would get a call more, and still sync twice.
    const [results] = await allDone([
      store.writeMany(named, { ...options, areVerified: true }),
      keyRecords.isReplicated?.() ? Promise.resolve() : keyRecords.keep(names),
    ]);
    // An alias may have been dropped as stale before its blob was stored.
    await keyRecords.keep(names);
    let next = 0;
    return refused.map((refusal, index) => {
      if (refusal !== undefined) return refusal;
      const result = results[next++]!;
      return result instanceof CairnError ? result : { ...result, digest: blobs[index]!.digest };
    });
  }
}

/** Resolves SHA-256 aliases. The blobs may have been deleted. */
export async function findAliased(
  keyRecords: KeyRecordStore,
  hashes: readonly BlobHash[],
  options?: KeyReadOptions,
): Promise<(Digest | undefined)[]> {
  // The empty blob needs no alias.
  const stored = hashes.filter((hash) => !hashesEqual(hash, emptySha256));
  const records = await keyRecords.read(stored, options);
  let next = 0;
  return hashes.map((hash) => {
    if (hash !== stored[next]) return emptyDigest;
    const record = records[next++];
    // Anyone can compute where a cache key is stored, and present that as a SHA-256.
    return record && isAlias(record) ? decodeTarget(record) : undefined;
  });
}

export function sha256Digest(bytes: Uint8Array): Digest {
  return toDigest(hashOfKey(hashOnce('sha256', bytes, 'binary')), bytes.length);
}

/** Returns `digest_mismatch` unless the digest is the SHA-256 and the size of the bytes. */
export function sha256Refusal({ digest, bytes }: NamedBlob): CairnError | undefined {
  try {
    checkExpected(digest, sha256Digest(bytes), 'sha256');
    return undefined;
  } catch (error) {
    return error as CairnError;
  }
}

/** Yields the pieces, and throws at the end unless they match `expect`. */
export async function* checkedSha256(pieces: Interruptible, expect: ExpectedBlob): AsyncGenerator<Uint8Array> {
  const sha256 = createHash('sha256');
  let size = 0;
  try {
    for (let piece = await pieces.next(); piece !== undefined; piece = await pieces.next()) {
      sha256.update(piece);
      size += piece.length;
      yield piece;
    }
  } finally {
    pieces.abandon();
  }
  checkExpected(expect, toDigest(toHash(sha256.digest()), size), 'sha256');
}

// The gateways' calls that a tier forwards as a whole, and the copies that they leave.

import { Interruptible } from '../base/async/interruptible.js';
import { type BlobHash, type Digest, hashKey, toHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { type MissCause, toMissCause } from '../base/names/miss-cause.js';
import type { WholeBlobs } from '../base/node/whole-blobs.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobSource, WriteOptions } from '../base/store/blob-store.js';
import type { ValueResult } from '../client/services/tier-client.js';
import { protectionFields, storedRecord } from '../client/services/tier-client.js';
import { digestBlob } from '../lib/blake3/hasher.js';
import {
  type CacheKeyName,
  decodeCacheKey,
  encodeCacheKey,
  type KeyWrite,
  type LiveCacheKey,
  recordKeyOf,
  storedNameOf,
} from '../names/cache-key/cache-key.js';
import type {
  CacheEntries,
  ForwardedCalls,
  KeyHit,
  KeyLookup,
  Output,
  ValueOptions,
} from '../names/cache-key/forwarded-calls.js';
import { checkedSha256, sha256Digest } from '../names/cache-key/sha256-store.js';
import { decodeTarget, encodeAlias } from '../names/cache-key/target.js';
import type { CopyDeps } from './downloads.js';
import { tierEntries } from './tier-entries.js';
import { recordOfKey } from './tier-key-records.js';
import { TierSha256, type TierSha256Deps } from './tier-sha256.js';

export interface TierCallsDeps extends TierSha256Deps, CopyDeps {
  readonly wholeBlobs: WholeBlobs;
}

/** The `Tree` of an empty output directory: a `root` without fields. */
const emptyTree = Uint8Array.of(0x0a, 0);

export class TierCalls implements ForwardedCalls {
  readonly sha256: TierSha256;
  readonly entries: CacheEntries;

  constructor(private readonly deps: TierCallsDeps) {
    this.sha256 = new TierSha256(deps);
    this.entries = tierEntries(deps.upstream, this);
  }

  async findHit(keys: readonly CacheKeyName[], lookup: KeyLookup): Promise<KeyHit | MissCause | undefined> {
    const { reads, keyRecords, store } = this.deps;
    const { range, asSlice, protection, readsAllObjects, copies = [], isCounted = false } = lookup;
    const { removedAt } = keyRecords;
    const recordKeys = keys.map(storedNameOf).map(recordKeyOf);
    const copyOf = async (key: BlobHash) => {
      const blob = await keyRecords.lastTarget(key);
      return blob && (await reads.hasCopy(blob.hash)) ? [blob.hash] : [];
    };
    const found = await reads.values.find({
      range,
      asSlice,
      // The lookups of several pull requests share their fallback.
      name: `key ${hashKey(recordKeys.at(-1)!)}`,
      request: { keys: [...keys], isCounted, ...protectionFields(protection) },
      copies: async () => [...copies, ...(await Promise.all(recordKeys.map(copyOf))).flat()],
      learn: (result) => this.#learn(keys, result, removedAt),
    });
    if (found === undefined) return undefined;
    const { result, arriving } = found;
    if (result.record.length === 0) return toMissCause(result.missCause);
    if (result.namesLfsObject && !readsAllObjects) {
      await arriving?.close();
      return undefined;
    }
    const cacheKey = decodeCacheKey(result.record) as LiveCacheKey;
    return {
      cacheKey,
      outputs: result.namesLfsObject ? undefined : outputsOf(result),
      blobs: {
        stat: async () => [{ size: cacheKey.blob.size }],
        open: (hash) => store.open(hash, { range, asSlice, arriving }),
      },
    };
  }

  /** The keys before the hit have missed, so an outage must not bring them back. */
  async #learn(keys: readonly CacheKeyName[], result: ValueResult, removedAt: number): Promise<void> {
    const { reads, keyRecords } = this.deps;
    const { value } = storedRecord(result);
    const hit = value && decodeCacheKey(value)!;
    const hitIndex = hit
      ? keys.findIndex(({ namespace, key }) => namespace === hit.namespace && key === hit.key)
      : keys.length;
    const records = keys
      .slice(0, hitIndex + 1)
      .map((key, index) => recordOfKey(key, index === hitIndex ? value : undefined));
    const outputs = outputsOf(result);
    for (const { blob, sha256 } of outputs) {
      if (sha256 === undefined) reads.confirm(blob);
      else records.push({ key: sha256, value: encodeAlias(blob) });
    }
    await keyRecords.learn(records, removedAt);
    // A full list may omit it.
    const isFull = outputs.length === protocolLimits.keyRecordsInResponseCountMax;
    if (isFull || outputs.some(({ blob }) => blob.size === emptyTree.length)) await this.#copyEmptyTree();
  }

  /** Bazel never downloads it, and a result that names it would miss in an outage. */
  async #copyEmptyTree(): Promise<void> {
    const { reads, local, keyRecords, onLocalFailure } = this.deps;
    const digest = digestBlob(emptyTree);
    if (!(await reads.hasCopy(digest.hash))) await local.write(emptyTree, { expect: digest }).catch(onLocalFailure);
    await keyRecords.keepWellKnown(sha256Digest(emptyTree).hash, digest);
  }

  async putValue(
    key: KeyWrite,
    value: BlobSource,
    { signal, size, quota, ...naming }: ValueOptions = {},
  ): Promise<void> {
    const { store, wholeBlobs } = this.deps;
    const name = { key, ...naming };
    const putting = wholeBlobs.receive(value, { signal, size }, async (bytes) => {
      const [result] = await store.writeMany([{ digest: digestBlob(bytes), bytes }], { names: [name], packs: true });
      if (result instanceof CairnError) throw result;
    });
    await (putting ?? store.write(value, { signal, size, quota, name }));
  }

  async putHashed(hash: BlobHash, source: AsyncIterable<Uint8Array>, options: WriteOptions): Promise<Digest> {
    return (await this.deps.store.write(source, { ...options, name: { hash } })).digest;
  }

  async deleteKey(name: CacheKeyName, callers: readonly string[]): Promise<boolean> {
    const { upstream, keyRecords } = this.deps;
    const key = recordKeyOf(name);
    const bytes = encodeCacheKey({ ...name, blob: undefined, details: {}, writtenAt: 0 });
    const existed = await upstream.call(({ tier }) => tier.deleteKey({ key, bytes }, callers));
    await keyRecords.learn([recordOfKey(name, undefined)]);
    return existed;
  }

  async split(digest: Digest, isBlake3: boolean): Promise<Digest[] | undefined> {
    const { upstream, reads, keyRecords } = this.deps;
    const chunks = await upstream.call(({ backgroundStorage }) => backgroundStorage.split(digest, isBlake3));
    const [whole, ...copies] = await this.#copiesOf([digest, ...chunks], isBlake3);
    // The chunks would cross the link, although the tier has their bytes.
    if (whole !== undefined && copies.includes(undefined)) return undefined;
    for (const [index, copy] of copies.entries()) {
      if (copy && isBlake3) reads.confirm(copy);
      else if (copy) keyRecords.confirmAlias(chunks[index]!.hash, copy);
    }
    return chunks;
  }

  async splice(digest: Digest, chunks: readonly Digest[], isBlake3: boolean, signal: AbortSignal): Promise<void> {
    const { upstream, local, keyRecords, copyBytesMax, onLocalFailure } = this.deps;
    // The lookup shows whether the blob is a git-lfs object, whose alias gets no copy.
    const [[known]] = await Promise.all([
      keyRecords.read(isBlake3 ? [] : [digest.hash], { provesAbsence: true }),
      upstream.call(({ storage }, linked) => storage.splice(digest, chunks, isBlake3, linked), signal),
    ]);
    const copies = await this.#copiesOf(chunks, isBlake3);
    if (digest.size > copyBytesMax || copies.includes(undefined)) return;
    async function* pieces() {
      for (const copy of copies) {
        const handle = await local.open(copy!.hash);
        if (handle === undefined) throw new CairnError('not_found', 'the copy of a chunk is gone');
        try {
          yield* blobPieces(handle);
        } finally {
          await handle.close();
        }
      }
    }
    const copy = async () => {
      if (isBlake3) return void (await local.write(pieces(), { expect: digest, signal }));
      const written = await local.write(checkedSha256(new Interruptible(pieces()), digest), {
        size: digest.size,
        signal,
      });
      if (known === undefined) await keyRecords.learn([{ key: digest.hash, value: encodeAlias(written.digest) }]);
      await keyRecords.keepVerified([{ sha256: digest.hash, blob: written.digest }]);
    };
    await copy().catch(onLocalFailure);
  }

  #copiesOf(digests: readonly Digest[], isBlake3: boolean): Promise<(Digest | undefined)[]> {
    const copyOf = async (digest: Digest) => {
      if (!isBlake3) return this.sha256.copyOf(digest.hash);
      return (await this.deps.reads.hasCopy(digest.hash)) ? digest : undefined;
    };
    return Promise.all(digests.map(copyOf));
  }
}

function outputsOf({ outputs }: ValueResult): Output[] {
  return outputs.map(({ sha256, record }) => ({
    blob: decodeTarget(record),
    sha256: sha256.length > 0 ? toHash(sha256) : undefined,
  }));
}

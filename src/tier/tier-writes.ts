// Writes blobs through a tier, each in one call together with its cache key or alias. A write is acknowledged only when
// the upstream has it. The local copy is written afterwards, and may fail. All blobs are written as standalone or as the
// value of a key, because only the upstream could hold a collectable one.

import { interruptible, throwIfCanceled } from '../base/async/interruptible.js';
import { type BlobHash, type Digest, hashesEqual, toDigest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { writerProperty } from '../base/names/writer.js';
import type { BlobSource, NamedBlob, WriteManyOptions, WriteOptions, WriteResult } from '../base/store/blob-store.js';
import { checkExpected } from '../base/store/expected-blob.js';
import { RemoteStore } from '../client/remote-store.js';
import type { UpstreamRecord, ValueName } from '../client/services/tier-client.js';
import { inRunsOf } from '../client/transport/wire.js';
import { createHasher } from '../lib/blake3/hasher.js';
import { encodeCacheKey, type KeyWrite, recordKeyOf } from '../names/cache-key/cache-key.js';
import { keyExists, type ValueOptions } from '../names/cache-key/forwarded-calls.js';
import { encodeAlias } from '../names/cache-key/target.js';
import type { CopyDeps } from './downloads.js';
import { GrowingBlob } from './growing-blob.js';
import type { SpaceRefusals } from './space-refusals.js';
import type { TierKeyRecords } from './tier-key-records.js';
import type { TierReads } from './tier-reads.js';
import type { Upstream } from './upstream.js';
import type { UpstreamLink } from './upstream-link.js';

export interface TierWritesDeps extends CopyDeps {
  readonly upstream: Pick<Upstream, 'call' | 'contact'>;
  readonly reads: Pick<TierReads, 'confirm'>;
  readonly keyRecords: Pick<TierKeyRecords, 'learn' | 'keepVerified'>;
  readonly refusals: SpaceRefusals;
}

/** A SHA-256 or BLAKE3 hash that the caller verifies, or a cache key. */
export type BlobName =
  { readonly hash: BlobHash } | ({ readonly key: KeyWrite } & Pick<ValueOptions, 'details' | 'isValue' | 'mustBeNew'>);

/** The store stack passes these on unchanged. */
export interface TierWriteOptions extends WriteOptions {
  readonly name?: BlobName;
}

export interface TierWriteManyOptions extends WriteManyOptions {
  /** One for each blob. The digests must be verified. */
  readonly names?: readonly BlobName[];
}

interface Named {
  readonly name: BlobName;
  readonly digest: Digest;
}

type Outcome = WriteResult | CairnError;

export class TierWrites {
  constructor(private readonly deps: TierWritesDeps) {}

  /** Sends the bytes while they arrive, and keeps them for a second attempt and for the copy. */
  async write(source: BlobSource, options: TierWriteOptions): Promise<WriteResult> {
    const { upstream, local, temporary, copyBytesMax, onLocalFailure } = this.deps;
    const { size } = options.expect ?? options;
    throwIfCanceled(options.signal);
    const bytes = new GrowingBlob(temporary, size);
    const canceler = new AbortController();
    const cancel = () => canceler.abort();
    options.signal?.addEventListener('abort', cancel);
    const receiving = receive(source, bytes, { ...options, signal: canceler.signal });
    let attemptsCount = 0;
    const sending = upstream.call(async (link, signal) => {
      // The upstream may have given up on a client that paused.
      if (attemptsCount++ > 0) await receiving;
      return send(link, bytes, receiving, { ...options, signal });
    }, canceler.signal);
    try {
      const [digest, { existed, records }] = await Promise.all([receiving, sending]);
      const result = { digest, existed, durability: upstream.contact.info.durability };
      this.#record(digest, result);
      const copying = digest.size <= copyBytesMax && bytes.copyTo(local, digest).catch(onLocalFailure);
      await Promise.all([copying, this.#learn(options.name ? [{ name: options.name, digest }] : [], records)]);
      return result;
    } catch (error) {
      this.deps.refusals.recordFailure(size ?? bytes.length, error);
      throw error;
    } finally {
      options.signal?.removeEventListener('abort', cancel);
      cancel();
      await Promise.allSettled([receiving]);
      await bytes.remove().catch(onLocalFailure);
    }
  }

  async writeMany(blobs: readonly NamedBlob[], options: TierWriteManyOptions): Promise<Outcome[]> {
    const { upstream, local, refusals, copyBytesMax, onLocalFailure } = this.deps;
    const { names, signal } = options;
    const named = names && blobs.map((blob, index) => ({ ...blob, name: names[index]! }));
    const sending = named
      ? Promise.all(
          [...inRunsOf(named, protocolLimits.keyRecordsInResponseCountMax)].map((run) => this.#sendNamed(run, signal)),
        ).then((runs) => runs.flat())
      : upstream.call((link) => this.#sendMany(link, blobs, options));
    const outcomes = await sending.catch((error: unknown) => {
      refusals.recordFailure(0, error);
      throw error;
    });
    for (const [index, outcome] of outcomes.entries()) this.#record(blobs[index]!.digest, outcome);
    const copies = blobs.filter(
      ({ digest }, index) => !(outcomes[index] instanceof CairnError) && digest.size <= copyBytesMax,
    );
    await local.writeMany(copies, { packs: options.packs }).catch(onLocalFailure);
    return outcomes;
  }

  #sendMany(
    link: UpstreamLink,
    blobs: readonly NamedBlob[],
    { copiesMin, signal }: WriteManyOptions,
  ): Promise<Outcome[]> {
    const { durability } = this.deps.upstream.contact.info;
    return new RemoteStore({ client: link.blobs, durability }).writeMany(blobs, { copiesMin, signal });
  }

  async #sendNamed(blobs: readonly (NamedBlob & Named)[], signal: AbortSignal | undefined): Promise<Outcome[]> {
    const { upstream } = this.deps;
    const values = blobs.map(({ name, bytes }) => ({ name: messageOf(name), content: bytes }));
    try {
      const records = await upstream.call(async (link, linked) => {
        const stored = await link.tryValueCall((tier) => tier.writeValues(values, linked));
        if (stored !== undefined) return blobs.map(({ name }, index) => ({ ...stored[index]!, key: keyOf(name) }));
        for (const outcome of await this.#sendMany(link, blobs, { signal: linked }))
          if (outcome instanceof CairnError) throw outcome;
        return nameStoredBlobs(link, blobs);
      }, signal);
      await this.#learn(blobs, records);
      return blobs.map(({ digest }) => ({ digest, existed: false, durability: upstream.contact.info.durability }));
    } catch (error) {
      if (!(error instanceof CairnError) || !['no_space', 'too_large'].includes(error.code)) throw error;
      return blobs.map(() => error);
    }
  }

  #record(digest: Digest, outcome: Outcome): void {
    const { refusals, reads } = this.deps;
    if (outcome instanceof CairnError) refusals.recordFailure(digest.size, outcome);
    else {
      refusals.recordSuccess(outcome);
      reads.confirm(digest);
    }
  }

  async #learn(blobs: readonly Named[], records: readonly UpstreamRecord[]): Promise<void> {
    const { keyRecords } = this.deps;
    await keyRecords.learn(records);
    await keyRecords.keepVerified(
      blobs
        .filter(needsRecord)
        .flatMap(({ name, digest }) => ('hash' in name ? [{ sha256: name.hash, blob: digest }] : [])),
    );
  }
}

/** Completes `bytes` only if they match what the writer has declared. */
async function receive(source: BlobSource, bytes: GrowingBlob, options: WriteOptions): Promise<Digest> {
  const { size } = options.expect ?? options;
  const hasher = createHasher();
  try {
    for await (const piece of source instanceof Uint8Array ? [source] : interruptible(source, options.signal)) {
      if (bytes.length + piece.length > (size ?? protocolLimits.blobBytesMax)) {
        throw size === undefined
          ? new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`)
          : new CairnError('digest_mismatch', `expected ${size} bytes, got more`);
      }
      hasher.update(piece);
      await bytes.append(piece);
    }
  } catch (error) {
    hasher.discard();
    throw error;
  }
  const digest = hasher.digest();
  checkExpected(options.expect, digest);
  bytes.end('complete');
  return digest;
}

async function send(
  link: UpstreamLink,
  bytes: GrowingBlob,
  receiving: Promise<Digest>,
  { name, expect, size, copiesMin, signal }: TierWriteOptions & { readonly signal: AbortSignal },
): Promise<{ existed: boolean; records: UpstreamRecord[] }> {
  const stored =
    name && (await link.tryValueCall((tier) => tier.uploadValue(messageOf(name), size, bytes.pieces(), signal)));
  if (name && stored) return { existed: false, records: [{ ...stored, key: keyOf(name) }] };
  const digest = expect?.size === undefined ? await receiving : toDigest(expect.hash, expect.size);
  const existed = await link.transfers.upload(digest, bytes.pieces(), { copiesMin, signal });
  return { existed, records: name ? await nameStoredBlobs(link, [{ name, digest }]) : [] };
}

/** An upstream of 0.3 takes the names after their blobs. */
async function nameStoredBlobs({ tier }: UpstreamLink, blobs: readonly Named[]): Promise<UpstreamRecord[]> {
  const newKeys = blobs.flatMap(({ name }) => ('key' in name && name.mustBeNew ? [keyOf(name)] : []));
  if (newKeys.length > 0 && (await tier.readKeys(newKeys)).records.some(({ value }) => value)) throw keyExists();
  const records = blobs.filter(needsRecord).map(({ name, digest: blob }) => ({
    key: keyOf(name),
    bytes:
      'hash' in name
        ? encodeAlias(blob)
        : encodeCacheKey({ ...name.key, blob, details: name.details ?? {}, writtenAt: 0 }),
  }));
  return tier.writeKeys(records);
}

function needsRecord({ name, digest }: Named): boolean {
  return 'key' in name || (digest.size > 0 && !hashesEqual(name.hash, digest.hash));
}

function keyOf(name: BlobName): BlobHash {
  return 'hash' in name ? name.hash : recordKeyOf(name.key);
}

function messageOf(name: BlobName): ValueName {
  if ('hash' in name) return name;
  const { key, details = {}, isValue = false, mustBeNew = false } = name;
  return { key, details, isSelfContained: isValue, mustBeNew, ...writerProperty(key.writer) };
}

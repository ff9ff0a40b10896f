// Writes blobs through a tier, each in one call together with its cache key or alias. A write is acknowledged only when
// the upstream has it. The local copy is written afterwards, and may fail. All blobs are written as standalone or as the
// value of a key, because only the upstream could hold a collectable one. Of concurrent uploads of one blob or key, one is
// the leader, and the others share its result once their own bytes have proved to be the same.

import { throwIfCanceled } from '../base/async/interruptible.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, formatHash, hashesEqual, hashKey, toDigest, toHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { writerProperty } from '../base/names/writer.js';
import type { BlobSource, NamedBlob, WriteManyOptions, WriteOptions, WriteResult } from '../base/store/blob-store.js';
import { RemoteStore } from '../client/remote-store.js';
import type { UpstreamRecord, ValueName } from '../client/services/tier-client.js';
import { inRunsOf } from '../client/transport/wire.js';
import { hashBytes } from '../lib/blake3/hasher.js';
import { encodeCacheKey, type KeyWrite, recordKeyOf } from '../names/cache-key/cache-key.js';
import { keyExists, type ValueOptions } from '../names/cache-key/forwarded-calls.js';
import { encodeAlias } from '../names/cache-key/target.js';
import type { CopyDeps } from './downloads.js';
import { followUpload, type LeadingUpload } from './follow-upload.js';
import { Leaders } from './leaders.js';
import type { SpaceRefusals } from './space-refusals.js';
import { recordOfKey, type TierKeyRecords } from './tier-key-records.js';
import type { TierReads } from './tier-reads.js';
import { BodyNotKept, UploadBody } from './upload-body.js';
import type { Upstream } from './upstream.js';
import type { UpstreamLink } from './upstream-link.js';

export interface TierWritesDeps extends CopyDeps {
  readonly upstream: Pick<Upstream, 'call' | 'contact'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly reads: Pick<TierReads, 'confirm' | 'isConfirmed' | 'stat'>;
  readonly keyRecords: Pick<TierKeyRecords, 'learn' | 'keepVerified' | 'removedAt'>;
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
  readonly #following: { readonly clock: TierWritesDeps['clock']; readonly leaders: Leaders<LeadingUpload> };

  constructor(private readonly deps: TierWritesDeps) {
    this.#following = { clock: deps.clock, leaders: new Leaders(deps.clock) };
  }

  async write(source: BlobSource, options: TierWriteOptions): Promise<WriteResult> {
    throwIfCanceled(options.signal);
    const body = new UploadBody(this.deps, source, options);
    try {
      return await this.#leadOrFollow(body, options);
    } catch (error) {
      if (body.failure !== undefined) throw body.failure.error;
      if (!(error instanceof BodyNotKept))
        this.deps.refusals.recordFailure(options.expect?.size ?? options.size ?? body.length, error);
      throw error;
    } finally {
      await body.close();
    }
  }

  async #leadOrFollow(body: UploadBody, options: TierWriteOptions): Promise<WriteResult> {
    const { leaders } = this.#following;
    const given = options.name ?? options.expect;
    if (given === undefined) return this.#send(body, options);
    const name = leaderNameOf(given, options);
    const follower = { name, body, signal: body.signal, mayDiffer: 'key' in given };
    for (let leader = leaders.of(name); leader !== undefined; leader = leaders.of(name)) {
      const shared = await followUpload(this.#following, leader, follower);
      if (shared === undefined) continue;
      if (shared === 'differs' || !hashesEqual((await body.readToEnd()).hash, shared.digest.hash))
        return this.#send(body, options);
      if ('key' in given && !(await this.#nameStored({ name: given, digest: shared.digest }, body.signal)))
        return this.#send(body, options);
      return { ...shared, existed: true };
    }
    const results = new Map<string, WriteResult>();
    return leaders.lead([name], { body, results }, async () => {
      const result = await this.#send(body, options);
      results.set(name, result);
      return result;
    });
  }

  /** Writes a key whose value the upstream has just stored. False if it has lost the value again. */
  async #nameStored(blob: Named, signal: AbortSignal): Promise<boolean> {
    const { removedAt } = this.deps.keyRecords;
    try {
      await this.#learn(
        [blob],
        await this.deps.upstream.call((link) => nameStoredBlobs(link, [blob]), signal),
        removedAt,
      );
      return true;
    } catch (error) {
      if (errorCode(error) !== 'not_found') throw error;
      return false;
    }
  }

  async #send(body: UploadBody, options: TierWriteOptions): Promise<WriteResult> {
    const { upstream } = this.deps;
    const { removedAt } = this.deps.keyRecords;
    let attemptsCount = 0;
    const { existed, records } = await upstream.call(async (link, signal) => {
      if (attemptsCount++ > 0) {
        if (!body.isKept) throw new CairnError('unavailable', 'the upload broke off, and this tier could not keep it');
        // The upstream may have given up on a client that paused.
        await body.readToEnd();
      }
      return send(link, body, { ...options, signal });
    }, body.signal);
    // The upstream responds early if it has the blob.
    const digest = await body.readToEnd();
    const result = { digest, existed, durability: upstream.contact.info.durability };
    this.#record(digest, result);
    await Promise.all([
      body.copy(),
      this.#learn(options.name ? [{ name: options.name, digest }] : [], records, removedAt),
    ]);
    return result;
  }

  async writeMany(blobs: readonly NamedBlob[], options: TierWriteManyOptions): Promise<Outcome[]> {
    const { leaders } = this.#following;
    const { names, signal } = options;
    // A small value costs less than the round trip after its leader's.
    if (names?.some((name) => 'key' in name)) return this.#writeBatch(blobs, options);
    const outcomes: (Outcome | undefined)[] = blobs.map(() => undefined);
    const leaderNames = blobs.map(({ digest }, index) => leaderNameOf(names?.[index] ?? digest, options));
    const lead = (indexes: readonly number[]) => {
      const results = new Map<string, WriteResult>();
      const own = <T>(all: readonly T[]) => indexes.map((index) => all[index]!);
      return leaders.lead(own(leaderNames), { body: undefined, results }, async () => {
        const written = await this.#writeNew(own(blobs), { ...options, ...(names && { names: own(names) }) });
        for (const [at, outcome] of written.entries()) {
          outcomes[indexes[at]!] = outcome;
          if (outcome instanceof CairnError) continue;
          // The hash is a view of the caller's request, which a follower outlasts.
          const digest = toDigest(toHash(new Uint8Array(outcome.digest.hash)), outcome.digest.size);
          results.set(leaderNames[indexes[at]!]!, { ...outcome, digest });
        }
      });
    };
    for (let open = [...blobs.keys()]; open.length > 0; open = open.filter((index) => !outcomes[index])) {
      const led = open.map((index) => ({ index, leader: leaders.of(leaderNames[index]!) }));
      const unled = led.filter(({ leader }) => leader === undefined).map(({ index }) => index);
      const follow = async () => {
        for (const { index, leader } of led) {
          const shared = leader && (await followUpload(this.#following, leader, { name: leaderNames[index]!, signal }));
          if (typeof shared === 'object')
            outcomes[index] = mismatchOf(blobs[index]!, shared) ?? { ...shared, existed: true };
        }
      };
      // Neither may use the caller's bytes after the other has failed.
      const both = [unled.length > 0 && lead(unled), follow()];
      await Promise.allSettled(both);
      await Promise.all(both);
    }
    return outcomes as Outcome[];
  }

  /** A client may have looked its blobs up before another client's upload ended. That costs a lookup, and no second transfer. */
  async #writeNew(blobs: readonly NamedBlob[], options: TierWriteManyOptions): Promise<Outcome[]> {
    const { upstream, reads } = this.deps;
    const { names, copiesMin } = options;
    const recent = names ? [] : blobs.filter(({ digest }) => reads.isConfirmed(digest.hash));
    if (recent.length === 0) return this.#writeBatch(blobs, options);
    const stats = await reads.stat(
      recent.map(({ digest }) => digest.hash),
      { intent: 'keep', precedesWrite: true, verifies: true, copiesMin },
    );
    const present = new Set(recent.filter(({ digest }, index) => stats[index]?.size === digest.size));
    const missing = blobs.filter((blob) => !present.has(blob));
    const written = (missing.length > 0 ? await this.#writeBatch(missing, options) : []).values();
    return blobs.map((blob) => {
      const result = { digest: blob.digest, existed: true, durability: upstream.contact.info.durability };
      return present.has(blob) ? (mismatchOf(blob, result) ?? result) : written.next().value!;
    });
  }

  async #writeBatch(blobs: readonly NamedBlob[], options: TierWriteManyOptions): Promise<Outcome[]> {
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
    return new RemoteStore({ client: link.batches, durability }).writeMany(blobs, { copiesMin, signal });
  }

  async #sendNamed(blobs: readonly (NamedBlob & Named)[], signal: AbortSignal | undefined): Promise<Outcome[]> {
    const { upstream } = this.deps;
    const { removedAt } = this.deps.keyRecords;
    const values = blobs.map(({ name, bytes }) => ({ name: messageOf(name), content: bytes }));
    try {
      const stored = await upstream.call(({ tier }, linked) => tier.writeValues(values, linked), signal);
      const records = blobs.map(({ name }, index) => ({ ...stored[index]!, key: keyOf(name) }));
      await this.#learn(blobs, records, removedAt);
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

  async #learn(blobs: readonly Named[], records: readonly UpstreamRecord[], removedAt: number): Promise<void> {
    const { keyRecords } = this.deps;
    const keys = new Map(
      blobs.flatMap(({ name }) => ('key' in name ? [[hashKey(keyOf(name)), name.key] as const] : [])),
    );
    await keyRecords.learn(
      records.map((record) => {
        const key = keys.get(hashKey(record.key));
        return key ? recordOfKey(key, record.value) : record;
      }),
      removedAt,
    );
    await keyRecords.keepVerified(
      blobs
        .filter(needsRecord)
        .flatMap(({ name, digest }) => ('hash' in name ? [{ sha256: name.hash, blob: digest }] : [])),
    );
  }
}

/** Equal for uploads that demand the same of the upstream. */
function leaderNameOf(name: BlobName, { copiesMin = 0 }: Pick<WriteOptions, 'copiesMin'>): string {
  return `${'key' in name ? 'key' : 'blob'} ${hashKey(keyOf(name))} ${copiesMin}`;
}

/** Checks the bytes of a blob that the upstream will not see. */
function mismatchOf({ bytes, digest }: NamedBlob, stored: WriteResult): CairnError | undefined {
  if (hashesEqual(hashBytes(bytes), digest.hash) && hashesEqual(digest.hash, stored.digest.hash)) return undefined;
  return new CairnError('digest_mismatch', `the content does not match ${formatHash(digest.hash)}`);
}

async function send(
  link: UpstreamLink,
  body: UploadBody,
  { name, expect, size, copiesMin, signal }: TierWriteOptions & { readonly signal: AbortSignal },
): Promise<{ existed: boolean; records: UpstreamRecord[] }> {
  if (name) {
    const stored = await link.tier.uploadValue(messageOf(name), size, body.pieces(), signal);
    return { existed: false, records: [{ ...stored, key: keyOf(name) }] };
  }
  const digest = expect?.size === undefined ? await body.readToEnd() : toDigest(expect.hash, expect.size);
  const existed = await link.transfers.upload(digest, body.pieces(), { copiesMin, signal });
  return { existed, records: [] };
}

/** Writes the names of blobs that the upstream has. */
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

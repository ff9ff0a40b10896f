// Writes references, last writer wins. Each timestamp is greater than the one that it replaces, even under clock skew.
// A write succeeds only if the blob is present, and then protects it; see `referenced-blobs.ts`.

import type { BlobSource, BlobStore, WriteOptions } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { KeyRecordStore } from '../../base/key-record-store.js';
import { type Retention, referrerOf } from '../../store/gc/retaining-store.js';
import { encodeReference, findReference, type Reference, type ReferenceName, referenceKey } from './reference.js';

export interface ReferencesDeps {
  readonly keyRecords: KeyRecordStore;
  readonly store: Pick<BlobStore, 'stat' | 'write'>;
  readonly retention: Pick<Retention, 'commitRoot' | 'hold'>;
  /** Whether values are stored as collectable blobs, which GC deletes once unreferenced. Default: standalone. */
  readonly valuesAreCollectable?: (() => boolean) | undefined;
  /** Whether other servers also delete blobs from this store. */
  isShared(): boolean;
  readonly clock: Pick<Clock, 'now'>;
}

export class References {
  constructor(private readonly deps: ReferencesDeps) {}

  /** Stores a value, and points the key to it. */
  async put(
    name: ReferenceName,
    value: BlobSource,
    { details, ...options }: Pick<WriteOptions, 'signal' | 'size'> & Partial<Pick<Reference, 'details'>> = {},
  ): Promise<void> {
    const { store, retention, valuesAreCollectable } = this.deps;
    const { digest } = await store.write(value, { ...options, collectable: valuesAreCollectable?.() || undefined });
    const release = retention.hold(referrerOf([digest.hash]));
    await this.set(name, digest, details).finally(release);
  }

  /** Resolves when the reference is durable. Throws `not_found` if the blob is missing. */
  async set(name: ReferenceName, blob: Digest, details: Reference['details'] = {}): Promise<void> {
    const { store, retention, isShared } = this.deps;
    const checkBlobs = async () => {
      const [stat] = await store.stat([blob.hash], { intent: 'hold' });
      if (stat === undefined) throw new CairnError('not_found', `blob ${formatHash(blob.hash)} not found`);
    };
    const write = async () => this.#write(name, await findReference(this.deps.keyRecords, name), blob, details);
    if (isShared()) {
      // A deleter hides the blob and then scans the references. Writing before checking ensures that either it sees
      // this reference or the check fails.
      await write();
      await checkBlobs();
    } else {
      await retention.commitRoot(checkBlobs, write);
    }
  }

  /** Returns whether the key existed. Its blob remains at least until the next full GC scan. */
  async delete(name: ReferenceName): Promise<boolean> {
    const known = await findReference(this.deps.keyRecords, name);
    if (known?.blob === undefined) return false;
    await this.#write(name, known, undefined, {});
    return true;
  }

  async #write(
    { namespace, key }: ReferenceName,
    replaced: Reference | undefined,
    blob: Digest | undefined,
    details: Reference['details'],
  ): Promise<void> {
    const { keyRecords, clock } = this.deps;
    const writtenAt = Math.max(clock.now(), (replaced?.writtenAt ?? 0) + 1);
    const bytes = encodeReference({ namespace, key, blob, details, writtenAt });
    await keyRecords.write([{ key: referenceKey({ namespace, key }), bytes }]);
  }
}

// Writes references. The last writer wins, also where clocks disagree: each reference is later than the one that it replaces. A
// reference appears only while its blob is there, and then needs it: see `referenced-blobs.ts`.

import type { BlobSource, BlobStore, WriteOptions } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { KeyRecordStore } from '../../base/key-record-store.js';
import { needOf, type Retention } from '../../store/gc/retaining-store.js';
import { encodeReference, findReference, type Reference, type ReferenceName, referenceKey } from './reference.js';

export interface ReferencesDeps {
  readonly keyRecords: KeyRecordStore;
  readonly store: Pick<BlobStore, 'stat' | 'write'>;
  readonly retention: Pick<Retention, 'commitRoot' | 'hold'>;
  /** Whether values are stored as parts, which GC deletes when no key references them. By default they are standalone blobs. */
  readonly valuesAreCollectable?: (() => boolean) | undefined;
  /** Whether other servers delete blobs of this store, too. */
  isShared(): boolean;
  readonly clock: Pick<Clock, 'now'>;
}

export class References {
  constructor(private readonly deps: ReferencesDeps) {}

  /** Stores a value, and makes the key reference it. */
  async put(
    name: ReferenceName,
    value: BlobSource,
    { details, ...options }: Pick<WriteOptions, 'signal' | 'size'> & Partial<Pick<Reference, 'details'>> = {},
  ): Promise<void> {
    const { store, retention, valuesAreCollectable } = this.deps;
    const { digest } = await store.write(value, { ...options, collectable: valuesAreCollectable?.() || undefined });
    const release = retention.hold(needOf([digest.hash]));
    await this.set(name, digest, details).finally(release);
  }

  /** Resolves when the reference is durable. `not_found` when the blob is gone. */
  async set(name: ReferenceName, blob: Digest, details: Reference['details'] = {}): Promise<void> {
    const { store, retention, isShared } = this.deps;
    const look = async () => {
      const [stat] = await store.stat([blob.hash], { intent: 'hold' });
      if (stat === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(blob.hash)}`);
    };
    const write = async () => this.#write(name, await findReference(this.deps.keyRecords, name), blob, details);
    if (isShared()) {
      // Whoever deletes the blob has it count as missing, and then looks for references: one of the two is seen.
      await write();
      await look();
    } else {
      await retention.commitRoot(look, write);
    }
  }

  /** Returns whether there was one. Its blob stays at least until GC next reads all parts. */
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

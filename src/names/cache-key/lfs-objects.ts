// Records which blobs are git-lfs objects. The blob itself is a standalone blob with a SHA-256 alias.

import { type BlobHash, hashHex } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { rowCost, type WriteRules } from '../../base/names/namespace.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import type { KvStore } from '../../meta/kv.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import type { LfsIndex } from './lfs-index.js';
import { decodeLfsObject, encodeLfsObject, lfsKeys } from './lfs-rows.js';
import type { RemovedBlobs } from './removed-blobs.js';
import { findAliased } from './sha256-store.js';
import { encodeAlias } from './target.js';

export interface LfsObjectsDeps {
  readonly store: Pick<BlobStore, 'stat'>;
  readonly keyRecords: KeyRecordStore;
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly retention: Pick<Retention, 'commitRoot'>;
  readonly index: Pick<LfsIndex, 'reached'>;
  readonly rules: WriteRules;
  /** Undefined for a tier. */
  readonly removedBlobs?: Pick<RemovedBlobs, 'record'> | undefined;
}

export class LfsObjects {
  constructor(private readonly deps: LfsObjectsDeps) {}

  /** Whether the object is recorded for this repository. Its blob may still be damaged or force-deleted. */
  async has(repository: string, oid: BlobHash): Promise<boolean> {
    return (await this.deps.kv.get(lfsKeys.object(repository, oid))) !== undefined;
  }

  /** Throws `no_space` if this many bytes of new objects would exceed a quota. */
  async checkQuota(repository: string, bytes: number): Promise<void> {
    if (bytes > 0) await this.deps.rules.checkQuota(repository, bytes);
  }

  /** Durably records the blob stored under this SHA-256. Throws `conflict` if that blob is missing. */
  async add(repository: string, oid: BlobHash): Promise<void> {
    const { store, keyRecords, retention, rules } = this.deps;
    const gone = () => new CairnError('conflict', `object ${hashHex(oid)} was deleted during the push: push it again`);
    const [blob] = await findAliased(keyRecords, [oid]);
    if (blob === undefined) throw gone();
    const checkBlobs = async () => {
      const [stat] = await store.stat([blob.hash], { intent: 'keep' });
      if (stat === undefined) throw gone();
    };
    const [key, value] = [lfsKeys.object(repository, oid), encodeLfsObject({ repository, oid, blob })];
    const { revision } = await rules.charge(repository, rowCost(blob.size), () =>
      retention.commitRoot(checkBlobs, (writer) => writer.txn({ success: [{ kind: 'put', key, value }] })),
    );
    await this.deps.index.reached(revision);
  }

  /**
   * Like `has`, for a read that has missed: the index may lag behind another server's push, or the alias may be lost.
   * Writes a lost alias again.
   */
  async confirm(repository: string, oid: BlobHash): Promise<boolean> {
    const { kv, keyRecords } = this.deps;
    const row = await kv.get(lfsKeys.object(repository, oid));
    if (row === undefined) return false;
    const [blob] = await findAliased(keyRecords, [oid]);
    if (blob === undefined) await keyRecords.write([{ key: oid, bytes: encodeAlias(decodeLfsObject(row.value).blob) }]);
    return true;
  }

  /** Returns whether the object was recorded. Its blob stays as a standalone blob, which can be deleted or evicted. */
  async remove(repository: string, oid: BlobHash): Promise<boolean> {
    const key = lfsKeys.object(repository, oid);
    const row = await this.deps.kv.get(key);
    if (row === undefined) return false;
    await this.deps.removedBlobs?.record([decodeLfsObject(row.value).blob.hash]).catch((error: unknown) => {
      // A full disk must not prevent the delete that makes room.
      if (errorCode(error) !== 'no_space') throw error;
    });
    const { succeeded, revision } = await this.deps.kv.txn({
      compares: [{ key, target: 'version', is: '>', value: 0 }],
      success: [key, lfsKeys.uploaders(oid)].map((start) => ({ kind: 'delete', range: { start } })),
    });
    if (!succeeded) return false;
    this.deps.rules.onFreed?.(repository, row && rowCost(decodeLfsObject(row.value).blob.size));
    await this.deps.index.reached(revision);
    return true;
  }
}

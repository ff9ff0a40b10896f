// Fingerprints of the four listings from which a snapshot is built. A backup computes them from what it has read, and
// the server from what it has now, so equal fingerprints mean that a new snapshot would have the same contents.
// Format: docs/reference/formats.md, "Backups".

import { createHash } from 'node:crypto';
import { throwIfCanceled } from '../base/async/interruptible.js';
import type { BlobHash, Digest } from '../base/digest.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { ListedKeyRecord } from '../base/store/key-record-store.js';
import { currentRevision } from '../meta/current-revision.js';
import { textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { backedUpRows } from './backed-up-rows.js';
import { backupCountKey } from './backup-count.js';
import type { MetadataRow } from './metadata-pages.js';

const counterKey = textKey(backupCountKey);

export class Fingerprint {
  readonly #hash = createHash('sha256');
  readonly #lengths = Buffer.alloc(8);

  addBlob({ hash }: Digest): void {
    this.#hash.update(hash);
  }

  /** Ignores the value of the backup counter, which every backup changes. */
  addRow({ key, value }: MetadataRow): void {
    const isCounter = key.length === counterKey.length && Buffer.compare(key, counterKey) === 0;
    const counted = isCounter ? value.subarray(0, 0) : value;
    this.#lengths.writeUInt32BE(key.length, 0);
    this.#lengths.writeUInt32BE(counted.length, 4);
    this.#hash.update(this.#lengths).update(key).update(counted);
  }

  /** Returns hex digits. Call it once. */
  finish(): string {
    return this.#hash.digest('hex');
  }
}

export interface FingerprintDeps {
  readonly store: Pick<BlobStore, 'list'>;
  readonly kv: Pick<KvStore, 'range'>;
  readonly kinds: DataKinds;
  /** An empty result marks the end. */
  listKeyRecords(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
}

/**
 * Yields the fingerprints of all blobs, the collectable blobs, the key records and the metadata. Nearly every change
 * shows in the first, so a caller that stops at a difference costs the server little.
 */
export async function* fingerprintsOf(deps: FingerprintDeps, signal: AbortSignal): AsyncGenerator<string> {
  yield await ofBlobs(deps, undefined, signal);
  yield await ofBlobs(deps, true, signal);
  yield await ofKeyRecords(deps, signal);
  yield await ofMetadata(deps, signal);
}

async function ofBlobs({ store }: FingerprintDeps, collectableOnly: true | undefined, signal: AbortSignal) {
  const fingerprint = new Fingerprint();
  const limit = protocolLimits.listPageCountMax;
  for (let after: BlobHash | undefined; ;) {
    throwIfCanceled(signal);
    const page = await store.list({ after, limit, collectableOnly });
    for (const blob of page) fingerprint.addBlob(blob);
    if (page.length < limit) return fingerprint.finish();
    after = page.at(-1)!.hash;
  }
}

async function ofKeyRecords({ listKeyRecords }: FingerprintDeps, signal: AbortSignal) {
  const fingerprint = new Fingerprint();
  for (let after: BlobHash | undefined; ;) {
    throwIfCanceled(signal);
    const page = await listKeyRecords(after, protocolLimits.keyRecordsInResponseCountMax);
    if (page.length === 0) return fingerprint.finish();
    // A backup skips damaged records too.
    for (const { key, bytes } of page) if (bytes !== undefined) fingerprint.addRow({ key, value: bytes });
    after = page.at(-1)!.key;
  }
}

async function ofMetadata({ kv, kinds }: FingerprintDeps, signal: AbortSignal) {
  const fingerprint = new Fingerprint();
  for await (const row of backedUpRows(kinds, kv, await currentRevision(kv))) {
    throwIfCanceled(signal);
    fingerprint.addRow(row);
  }
  return fingerprint.finish();
}

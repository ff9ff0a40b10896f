// Adds and releases chunk claims.
//
// Invariant: while a store has a chunked record, or a reader of one, a claim protects its chunks. The writer commits its
// claim before the record, and releases it only after the record is durably gone. Both happen under the blob's lock in
// this process, and no other running process touches this writer's claims, so the protocol needs no agreement between
// servers. The garbage collector then deletes the chunks that nothing else references.
//
// The exception is a writer that is offline when the cluster deletes the blob. The other replicas release its claim. When
// it returns, it drops its record, or finds the chunks missing and gets a new copy (`check-chunked.ts`).

import { NameLocks } from '../base/async/name-locks.js';
import { type BlobHash, hashesEqual, hashKey } from '../base/digest.js';
import { assert, errorCode } from '../base/errors.js';
import { savingsLimits } from '../base/limits/savings.js';
import { boundedMap } from '../base/memory/bounded-map.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { unchanged } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { manifestsReferrer } from '../names/file/file-roots.js';
import { type Retention, referrerOf } from '../store/gc/retaining-store.js';
import { claimsOf, putClaim, type StoredClaim } from './claim-rows.js';
import type { SavingsBackend, WriterStatus } from './savings-backend.js';

export interface ChunkClaimsDeps {
  readonly backend: Pick<SavingsBackend, 'store' | 'chunks' | 'writerStatus'>;
  /** All blobs of the deployment. */
  readonly blobs: Pick<BlobStore, 'open'>;
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  readonly retention: Pick<Retention, 'commitRoot' | 'release'>;
}

export class ChunkClaims {
  /** An estimate of all servers' claims: the last full count, with this server's changes since. */
  count = 0;
  /** Why this process has found chunked blobs damaged, by `hashKey`. Only a `lost chunk` spares a blob the whole hash. */
  readonly damageCauses = boundedMap<string, 'lost chunk' | 'whole hash'>(savingsLimits.pendingClaimsCountMax);
  readonly #locks = new NameLocks();
  /** Blobs that the cluster has deleted, and that other nodes still claim, by `hashKey`. */
  readonly #deleted = new Set<string>();

  constructor(private readonly deps: ChunkClaimsDeps) {}

  of(blob: BlobHash): Promise<StoredClaim[]> {
    return claimsOf(this.deps.kv, blob);
  }

  /** Runs `work` while no other task of this process claims or releases the blob's chunks. */
  whileLocked<T>(blob: BlobHash, work: () => Promise<T>): Promise<T> {
    return this.#locks.hold(hashKey(blob), work);
  }

  /** Call this under the blob's lock. `check` must fail unless all chunks are present. Returns the claim's writer. */
  async add(blob: BlobHash, manifest: Manifest, check: () => Promise<void>): Promise<string> {
    const { writer } = this.deps.backend.store;
    await this.deps.retention.commitRoot(check, (kv) => kv.txn({ success: [putClaim({ blob, manifest, writer })] }));
    return this.#added(blob, writer);
  }

  /**
   * Like `add`, for chunks that another writer claims. That claim shows that they are not being collected, so no quorum of
   * their replicas is needed. Returns undefined if there is no such claim.
   */
  async join(blob: BlobHash, manifest: Manifest): Promise<string | undefined> {
    const { backend, retention } = this.deps;
    const { writer } = backend.store;
    const other = (await this.of(blob)).find((claim) => hashesEqual(claim.manifest.root, manifest.root));
    if (other === undefined) return undefined;
    const txn = { compares: [unchanged(other.row.key, other.row)], success: [putClaim({ blob, manifest, writer })] };
    const { succeeded } = await retention.commitRoot(
      async () => {},
      (kv) => kv.txn(txn),
    );
    return succeeded ? this.#added(blob, writer) : undefined;
  }

  #added(blob: BlobHash, writer: string): string {
    assert(this.#locks.isHeld(hashKey(blob)), 'a claim is added under the lock of its blob');
    this.count++;
    // Each run of the collector records the metadata's revision. A restore that loses this claim is then detected.
    this.deps.retention.release(referrerOf([]));
    return writer;
  }

  /** Whether a claim protects this store's record with that manifest. */
  covers({ manifest, writer }: StoredClaim, root: BlobHash): boolean {
    return hashesEqual(manifest.root, root) && ['own', 'peer'].includes(this.deps.backend.writerStatus(writer));
  }

  /** Releases the blob's claims that are no longer needed. Returns false if one must wait, as for a reader. */
  async release(blob: BlobHash): Promise<boolean> {
    const { store, writerStatus } = this.deps.backend;
    // A conversion may hold the lock while it waits for the evictor, which in turn waits for releases.
    if (this.#locks.isHeld(hashKey(blob))) return false;
    return this.whileLocked(blob, async () => {
      const claims = await this.of(blob);
      let isSettled = true;
      for (const claim of claims) {
        const { root } = claim.manifest;
        const status = writerStatus(claim.writer);
        if (status === 'departed' && (await this.#isReplaced(claim, claims))) await this.#remove(claim);
        if (status !== 'own') continue;
        const current = await store.manifestOf(blob);
        if (current !== undefined && hashesEqual(current.root, root)) continue;
        if (await store.needsChunks(blob, root, claim.writer)) isSettled = false;
        else {
          await this.#watchIfDeleted(blob, claims);
          await this.#remove(claim);
        }
      }
      return (await this.#releaseOffline(blob, claims)) && isSettled;
    });
  }

  #withStatus(claims: readonly StoredClaim[], ...statuses: WriterStatus[]): StoredClaim[] {
    return claims.filter(({ writer }) => statuses.includes(this.deps.backend.writerStatus(writer)));
  }

  /** Only a replica that gives up its own record calls this: one that never had the blob has seen no delete. */
  async #watchIfDeleted(blob: BlobHash, claims: readonly StoredClaim[]): Promise<void> {
    if (this.#deleted.size >= savingsLimits.pendingClaimsCountMax) return;
    const isClaimed = this.#withStatus(claims, 'replica', 'offline').length > 0;
    if (isClaimed && (await this.#isGone(blob))) this.#deleted.add(hashKey(blob));
  }

  /** Returns false while another node claims a deleted blob: it may have crashed, and count as offline only later. */
  async #releaseOffline(blob: BlobHash, claims: readonly StoredClaim[]): Promise<boolean> {
    if (!this.#deleted.has(hashKey(blob))) return true;
    const [offline, online] = [this.#withStatus(claims, 'offline'), this.#withStatus(claims, 'replica')];
    const isGone =
      offline.length > 0 ? await this.#isGone(blob) : this.deps.backend.store.findStored(blob) === undefined;
    if (isGone) for (const claim of offline) await this.#remove(claim);
    if (isGone && online.length > 0) return false;
    this.#deleted.delete(hashKey(blob));
    return true;
  }

  /** A departed store may come back, so its claim stays until the blob is gone or a current store has the same claim. */
  async #isReplaced({ blob, manifest }: StoredClaim, claims: readonly StoredClaim[]): Promise<boolean> {
    const { backend } = this.deps;
    const isSame = (other: StoredClaim) => hashesEqual(other.manifest.root, manifest.root);
    if (claims.some((other) => isSame(other) && backend.writerStatus(other.writer) !== 'departed')) return true;
    return this.#isGone(blob);
  }

  async #isGone(blob: BlobHash): Promise<boolean> {
    try {
      const handle = await this.deps.blobs.open(blob, { isBackground: true });
      await handle?.close();
      return handle === undefined;
    } catch (error) {
      if (errorCode(error) === 'corrupt') return false;
      throw error;
    }
  }

  async #remove({ blob, row, manifest }: StoredClaim): Promise<void> {
    assert(this.#locks.isHeld(hashKey(blob)), 'a claim is released under the lock of its blob');
    const { kv, retention, backend } = this.deps;
    const { succeeded } = await kv.txn({
      compares: [unchanged(row.key, row)],
      success: [{ kind: 'delete', range: { start: row.key } }],
    });
    if (!succeeded) return;
    this.count = Math.max(0, this.count - 1);
    retention.release(manifestsReferrer(backend.chunks, [manifest.root]));
  }
}

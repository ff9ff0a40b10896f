// Changes how the local store keeps its blobs: compresses them, or replaces them by references to chunks. A new copy is
// written and verified first. Its record then replaces the old one in the log, and only after that is the old file
// removed, exactly as when an upload replaces a damaged blob.

import { Listeners } from '../../base/async/listeners.js';
import { type BlobHash, type Digest, hashesEqual } from '../../base/digest.js';
import { assert, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import type { OpenFile } from '../../lib/log/file-system.js';
import type { Compactor, Effort } from './compactor.js';
import { compressBlob } from './encoding/compress-blob.js';
import type { ChunkedWrite, EncodableStore, EncodingListener, Pause, StoredSpace } from './encoding/encodable-store.js';
import {
  listStored,
  type StoredBlob,
  type StoredListOptions,
  type StoredPage,
  storedBlobOf,
} from './encoding/stored-blobs.js';
import { type BlobLocator, isSameRow, openBlob, recordAt } from './files/open-blob.js';
import { isCompressible, markIncompressible, PackedCompression } from './packed-compression.js';
import { chunkedBlobRecord, compressedPackedRecord } from './rows/blob-records.js';
import { type BlobRow, isHidden, isPathKnown } from './rows/table-slot.js';
import { verifyBlob } from './verify-blob.js';
import type { BlobCommits, BlobCommitsDeps } from './writes/blob-commits.js';

export interface LocalEncodingsDeps extends BlobCommitsDeps {
  readonly id: string;
  readonly commits: BlobCommits;
  readonly locator: BlobLocator;
  readonly keepUp: (effort: Effort) => Promise<void>;
  readonly compactor: Compactor;
  /** Runs a change that `close` must wait for. Throws `unavailable` if the store is closed. */
  run<T>(change: () => Promise<T>): Promise<T>;
}

export class LocalEncodings implements EncodableStore {
  readonly logCompression: PackedCompression;
  readonly #unchunked = new Listeners<[BlobHash]>();
  readonly #damaged = new Listeners();

  constructor(private readonly deps: LocalEncodingsDeps) {
    this.logCompression = new PackedCompression(deps);
    deps.catalog.onUnchunked = (hash) => this.#unchunked.emit(hash);
    deps.catalog.onDamaged = () => this.#damaged.emit();
  }

  get space(): StoredSpace {
    const { logicalBytes, storedBytes } = this.deps.catalog.usage;
    return { logicalBytes, storedBytes };
  }

  get chunkedCount(): number {
    return this.deps.catalog.usage.chunked;
  }

  get uses(): EncodableStore['uses'] {
    return this.deps.uses;
  }

  get writer(): string {
    return this.deps.id;
  }

  subscribe(listener: EncodingListener): () => void {
    const stops = [
      this.#unchunked.add((hash) => listener.onUnchunked(hash)),
      this.#damaged.add(() => listener.onDamaged()),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  }

  watchNewFiles(onStored: (hash: BlobHash) => void): () => void {
    return this.deps.commits.newFiles.add(onStored);
  }

  listStored(options: StoredListOptions): Promise<StoredPage> {
    return this.deps.run(() => listStored(this.deps.catalog, options, isPathKnown));
  }

  findStored(hash: BlobHash): StoredBlob | undefined {
    return storedBlobOf(hash, this.deps.catalog.find(hash), isPathKnown);
  }

  openStored(hash: BlobHash): Promise<BlobHandle | undefined> {
    return openBlob(this.deps.locator, hash);
  }

  verify(hash: BlobHash, pause: Pause): Promise<unknown> {
    return verifyBlob(this.deps.locator, hash, pause);
  }

  compress(hash: BlobHash, pause: Pause): Promise<void> {
    const { catalog, reserve, run } = this.deps;
    return run(async () => {
      if (!isCompressible(catalog.find(hash))) return;
      reserve.refuseWhenFull();
      const handle = await this.openStored(hash);
      if (handle === undefined) return;
      const isPacked = handle.localPath === undefined && handle.digest.size <= storeLimits.packedChunkBytesMax;
      const compressing = isPacked ? this.#compressPacked(handle, pause) : this.#compressFile(handle, pause);
      const shrinks = await compressing.finally(() => handle.close());
      if (!shrinks) markIncompressible(this.deps, hash);
    });
  }

  /** Returns false if compression does not pay. */
  async #compressPacked(handle: BlobHandle, pause: Pause): Promise<boolean> {
    const { commits, allow } = this.deps;
    const { digest } = handle;
    const frames: Uint8Array[] = [];
    if ((await compressBlob(handle, (some) => void frames.push(...some), pause)) === undefined) return false;
    await allow();
    await commits.rewrite(digest.hash, {
      appliesTo: isCompressible,
      commit: (row) =>
        commits.commitRecord(digest.hash, compressedPackedRecord(digest, frames, row!.collectable), true),
    });
    return true;
  }

  async #compressFile(handle: BlobHandle, pause: Pause): Promise<boolean> {
    const { commits, files, allow } = this.deps;
    const { digest } = handle;
    let file: OpenFile | undefined;
    let position = 0;
    let isCommitted = false;
    const write = async (frames: readonly Uint8Array[]) => {
      files.temporary.refuseWhenFull();
      file ??= await files.temporary.create();
      await file.write(frames, position);
      for (const { length } of frames) position += length;
    };
    try {
      const table = await compressBlob(handle, write, pause);
      if (table === undefined) return false;
      await allow();
      const compressed = { temporary: file!, table: table.bytes, storedSize: table.storedSize };
      isCommitted = await commits.rewrite(digest.hash, {
        appliesTo: isCompressible,
        commit: (row) => commits.commitFile(digest, { ...compressed, collectable: row!.collectable, isRewrite: true }),
      });
      return true;
    } finally {
      if (file !== undefined && !isCommitted) await files.temporary.remove(file);
    }
  }

  storeChunked(digest: Digest, manifest: Manifest, { creates, collectable }: ChunkedWrite): Promise<boolean> {
    const { commits, catalog, quota, allow, run } = this.deps;
    assert(digest.size > storeLimits.packedBlobBytesMax, 'a chunked blob is large');
    assert(manifest.chunkCount > 1, 'a blob is not its own chunk');
    return run(async () => {
      await allow();
      // In `memory` durability, a crash must not take the chunks and leave the record.
      await catalog.makeDurable();
      if (creates && !collectable) quota?.want(digest.hash);
      return commits.rewrite(digest.hash, {
        appliesTo: (row) =>
          creates
            ? row === undefined || isHidden(row, { intent: collectable ? 'hold' : 'keep' })
            : row !== undefined && !row.keyRecord && !isPathKnown(row),
        async commit(row) {
          if (creates && !collectable && (await commits.promoteInPlace(digest.hash))) return;
          // A damaged standalone blob stays standalone.
          const created = row === undefined || row.collectable ? collectable : undefined;
          const record = chunkedBlobRecord(digest, manifest, creates ? created : row!.collectable);
          await commits.commitRecord(digest.hash, record, creates ? undefined : true);
        },
      });
    });
  }

  async manifestOf(hash: BlobHash): Promise<Manifest | undefined> {
    const manifest = await this.#manifestIn(() => this.deps.catalog.find(hash));
    return manifest === 'unreadable' ? undefined : manifest;
  }

  /** Reads the record of the row that `find` returns, also if compaction moves it meanwhile. */
  async #manifestIn(find: () => BlobRow | undefined): Promise<Manifest | 'unreadable' | undefined> {
    for (let row = find(); row?.encoding === 'chunked'; row = find()) {
      try {
        const blob = await recordAt(this.deps.log, row);
        if (isSameRow(find(), row)) return blob?.kind === 'chunked' ? blob.manifest : 'unreadable';
      } catch (error) {
        if (!isSameRow(find(), row)) continue;
        if (errorCode(error) === 'corrupt') return 'unreadable';
        throw error;
      }
    }
    return undefined;
  }

  needsChunks(hash: BlobHash, root: BlobHash): Promise<boolean> {
    const { log, catalog, uses, syncFailure, run } = this.deps;
    return run(async () => {
      // After a failed sync or write, the log may have records that the catalog does not know.
      syncFailure.refuseWrites();
      if (log.hasRejectedTail) return true;
      const manifest = await this.#manifestIn(() => catalog.findEvenIfHidden(hash));
      if (manifest === 'unreadable' || (manifest !== undefined && hashesEqual(manifest.root, root))) return true;
      await catalog.makeDurable();
      return uses.hasReaders(hash);
    });
  }

  async markChunksLost(hash: BlobHash, root: BlobHash, cause: unknown): Promise<void> {
    const { catalog, locator } = this.deps;
    const manifest = await this.manifestOf(hash);
    const row = catalog.find(hash);
    if (row?.encoding === 'chunked' && manifest !== undefined && hashesEqual(manifest.root, root)) {
      await locator.damaged(hash, row, cause);
    }
  }

  reclaim(freesAll = false): Promise<void> {
    return this.deps.keepUp(freesAll ? 'all' : 'thorough');
  }

  async erase(pause: Pause): Promise<string[]> {
    const { compactor, catalog, files } = this.deps;
    const obstacles = await compactor.compactAll(pause);
    // In `memory` durability, the file of a deleted blob stays until its tombstone is durable.
    await catalog.makeDurable();
    if (files.hasOrphans) obstacles.push('the file of a deleted blob is still being read, or stays until a restart');
    await files.syncRemovals();
    return obstacles;
  }
}

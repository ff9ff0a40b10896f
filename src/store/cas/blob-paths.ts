// Hands out the paths of large blobs, for programs that read them in place (`cairn path`). A new file is movable: the
// store may replace it by a compressed or chunked copy. Before its path is handed out, the file loses that flag durably.
// A blob that has no plain file is expanded first.

import { NameLocks } from '../../base/async/name-locks.js';
import { type BlobHash, formatHash, hashKey } from '../../base/digest.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import { checkExpected } from '../../base/store/expected-blob.js';
import { formatBytes } from '../../base/text/quantities.js';
import { type BlobLocator, isSameRow, openBlob } from './files/open-blob.js';
import { type BlobRow, isPathKnown, isPlainFile, storedSizeOf } from './rows/table-slot.js';
import type { BlobCommits, BlobCommitsDeps } from './writes/blob-commits.js';
import { dropSpooled, Spool, type Spooled } from './writes/spool.js';

export interface BlobPathsDeps extends BlobCommitsDeps {
  readonly commits: BlobCommits;
  readonly locator: BlobLocator;
  /** Runs a change that `close` must wait for. Throws `unavailable` if the store is closed. */
  run<T>(change: () => Promise<T>): Promise<T>;
  /** Runs the write after checking whether a full disk has free space again. */
  checkFreeSpace<T>(write: () => Promise<T>): Promise<T>;
  /** See `confirmFiles` in `missing-files.ts`. */
  confirm(hash: BlobHash): Promise<unknown> | undefined;
}

export class BlobPaths {
  readonly #locks = new NameLocks();

  constructor(private readonly deps: BlobPathsDeps) {}

  /**
   * Returns the path of a file with exactly the blob's bytes, which stays valid until the blob is deleted or `forget` is
   * called. Undefined for a small, damaged or missing blob.
   */
  keep(hash: BlobHash): Promise<string | undefined> {
    return this.deps.run(async () => {
      const path = await this.#locks.hold(hashKey(hash), () => this.#keep(hash));
      // In `memory` durability, a crash must not bring back an earlier record.
      if (path !== undefined) await this.deps.catalog.makeDurable();
      return path;
    });
  }

  async #keep(hash: BlobHash): Promise<string | undefined> {
    const { catalog, locator } = this.deps;
    for (;;) {
      const row = catalog.find(hash);
      if (row === undefined || row.damaged || row.size <= storeLimits.packedBlobBytesMax) return undefined;
      if (isPlainFile(row) && row.isMovable) {
        await this.#setMovable(hash, undefined);
        continue;
      }
      if (row.encoding === 'chunked') {
        await this.deps.confirm(hash);
        if (catalog.find(hash)?.damaged) return undefined;
      }
      const handle = await openBlob(locator, hash);
      try {
        if (handle === undefined) return undefined;
        // The handle may be that of a later copy.
        if (!isSameRow(catalog.find(hash), row)) continue;
        if (isPathKnown(row)) return handle.localPath;
        await this.#expand(handle, row.size - storedSizeOf(row)).catch((error: unknown) => {
          throw errorCode(error) === 'no_space' ? noSpaceToExpand(hash, row, error) : error;
        });
      } finally {
        await handle?.close();
      }
    }
  }

  /** Allows the store to replace the blob's file, although a program may know its path. */
  forget(hash: BlobHash): Promise<void> {
    return this.deps.run(() => this.#locks.hold(hashKey(hash), () => this.#setMovable(hash, true)));
  }

  /** Appends a new record for the same file. */
  async #setMovable(hash: BlobHash, isMovable: true | undefined): Promise<void> {
    const { commits, reserve } = this.deps;
    await commits.rewrite(hash, {
      appliesTo: (row) => row !== undefined && !row.damaged && isPlainFile(row) && row.isMovable !== isMovable,
      async commit(row) {
        const record = await commits.changedFileRecord(row!, { isMovable });
        await reserve.spend(() => commits.append(record, true));
      },
    });
  }

  /** Replaces a compressed or chunked copy by a plain file. */
  async #expand(handle: BlobHandle, addedBytes: number): Promise<void> {
    const { commits, files, quota, checkFreeSpace } = this.deps;
    const { digest } = handle;
    await checkFreeSpace(async () => {
      await quota?.takeAfterEviction(addedBytes);
      const spool = new Spool(files.temporary, digest, 'disk');
      let spooled: Spooled | undefined;
      try {
        for await (const piece of blobPieces(handle)) await spool.take(piece);
        spooled = await spool.finish();
        assert(spooled.kind === 'large', 'an expanded blob is large');
        checkExpected(digest, spooled.digest);
        const expanded = { temporary: spooled.file, table: spooled.table, isRewrite: true } as const;
        const isCommitted = await commits.rewrite(digest.hash, {
          appliesTo: (row) => row !== undefined && !isPlainFile(row),
          commit: (row) => commits.commitFile(digest, { ...expanded, collectable: row!.collectable }),
        });
        if (isCommitted) spooled = undefined;
      } finally {
        quota?.settle(addedBytes);
        await spool.close();
        if (spooled !== undefined) await dropSpooled(files.temporary, spooled);
      }
    });
  }
}

/** The caller only asked for a path, and does not expect that to take space. */
function noSpaceToExpand(hash: BlobHash, { encoding, size }: BlobRow, cause: unknown): CairnError {
  const need = `${formatHash(hash)} is ${encoding}, so its first path needs ${formatBytes(size)} for a plain file`;
  const message = `${need}, which the server lacks: free that space, or read the blob with cairn get`;
  return new CairnError('no_space', message, { cause });
}

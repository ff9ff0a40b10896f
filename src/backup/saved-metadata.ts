// Stores a backup repository's metadata in its bucket: the newest objects under `saved/` are two copies of a snapshot of all rows.
//
// Deletions of objects are deferred until after the next save, so that the last snapshot always remains usable.

import { join } from 'node:path';
import { Semaphore } from '../base/async/semaphore.js';
import { type BlobHash, hashesEqual, hashHex, parseHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { bucketLimits } from '../base/limits/bucket.js';
import { createHasher } from '../lib/blake3/hasher.js';
import { filePieces } from '../lib/log/file-pieces.js';
import { privateFileSystem as fs } from '../lib/log/node-file-system.js';
import type { ObjectStore, StoredObject } from '../lib/object-store/object-store.js';
import { loadSnapshot, writeSnapshot } from '../meta/raft/snapshot-file.js';
import type { RowDb } from '../meta/row-db.js';

const folder = 'saved/';
const copies = [1, 2];
/** Releases before 0.10.0 wrote one object, whose name has no number of a copy. */
const copyName = /^saved\/\d+-\d-/;

/** Throws `failed_precondition` if the bucket is a backup repository: a server would treat its objects as orphans. */
export async function refuseBackups(objects: Pick<ObjectStore, 'list'>): Promise<void> {
  for await (const _saved of objects.list(folder)) {
    throw new CairnError(
      'failed_precondition',
      'the bucket holds backups, which only `cairn backup` and `cairn restore` can use: choose another folder',
    );
  }
}

export interface SavedMetadataDeps {
  readonly objects: ObjectStore;
  readonly db: RowDb;
  /** A scratch directory with space for a copy of the metadata. */
  readonly directory: string;
  /** Called for each object that is missing or damaged, if another copy is intact. */
  onDamaged(name: string): void;
}

export class SavedMetadata {
  /** The bucket, with deferred deletions, for the store that uses this metadata. Closing it does nothing. */
  readonly objects: ObjectStore;
  readonly #saveLock = new Semaphore(1);
  /** The snapshots that this process has seen or written, including those whose `put` failed but may still succeed. */
  readonly #known = new Set<string>();
  #released: string[] = [];
  #number = 0;
  #hasCopies = false;

  constructor(private readonly deps: SavedMetadataDeps) {
    const { objects } = deps;
    this.objects = {
      put: (...call) => objects.put(...call),
      putLarge: (...call) => objects.putLarge(...call),
      get: (...call) => objects.get(...call),
      list: (...call) => objects.list(...call),
      deleteUnfinished: (...call) => objects.deleteUnfinished(...call),
      delete: async (names) => {
        // Objects beyond the limit are later found as orphans of their sessions.
        const capacity = bucketLimits.bucketGarbageCountMax - this.#released.length;
        this.#released = this.#released.concat(names.slice(0, Math.max(0, capacity)));
      },
      close: async () => {},
    };
  }

  /** Whether `load` has found a snapshot that was saved in two copies. */
  get hasCopies(): boolean {
    return this.#hasCopies;
  }

  /** Loads the newest snapshot into the empty database, and verifies each copy. Returns false if there is none. */
  async load(): Promise<boolean> {
    const { objects, db, directory, onDamaged } = this.deps;
    const listed: StoredObject[] = [];
    for await (const object of objects.list(folder)) {
      this.#known.add(object.name);
      listed.push(object);
    }
    const newest = listed.at(-1)?.name;
    if (newest === undefined) return false;
    this.#number = Number.parseInt(newest.slice(folder.length), 10);
    this.#hasCopies = copyName.test(newest);
    const path = join(directory, 'loading');
    const damaged: string[] = [];
    let isLoaded = false;
    for (const object of listed.filter(({ name }) => name.endsWith(newest.slice(-64)))) {
      const hash = parseHash(newest.slice(-64));
      const found = await this.#download(object, path).catch((error: unknown) => {
        if (errorCode(error) !== 'corrupt') throw error;
      });
      if (!found || !hashesEqual(found, hash)) damaged.push(object.name);
      else if (!isLoaded) {
        await loadSnapshot(fs, { path, hash, bytes: object.sizeBytes }, db);
        isLoaded = true;
      }
      await fs.remove(path);
    }
    if (!isLoaded) {
      const remedy = 'put back an earlier version of it, or back up to a new repository';
      throw new CairnError('corrupt', `the repository's metadata, the object ${newest}, is damaged: ${remedy}`);
    }
    // An interrupted save leaves the earlier copies too.
    if (this.#hasCopies && listed.length === 1) damaged.push(`the other copy of ${newest}`);
    for (const name of damaged) onDamaged(name);
    return true;
  }

  /** Returns the hash of the object's bytes. */
  async #download({ name, sizeBytes }: StoredObject, path: string): Promise<BlobHash> {
    const file = await fs.create(path);
    const hasher = createHasher();
    try {
      for (let start = 0; start < sizeBytes; start += bucketLimits.objectReadBytesMax) {
        const end = Math.min(start + bucketLimits.objectReadBytesMax, sizeBytes);
        const bytes = await this.deps.objects.get(name, { start, end });
        if (bytes === undefined) throw new CairnError('conflict', 'another backup is being written: try again');
        hasher.update(bytes);
        await file.write([bytes], start);
      }
      return hasher.digest().hash;
    } catch (error) {
      hasher.discard();
      throw error;
    } finally {
      await file.close();
    }
  }

  /** Saves the current metadata. Throws `conflict` if another process has saved a snapshot in the meantime. */
  save(): Promise<void> {
    return this.#saveLock.run(() => this.#save());
  }

  async #save(): Promise<void> {
    const { objects, db, directory } = this.deps;
    const earlier: string[] = [];
    for await (const { name } of objects.list(folder)) earlier.push(name);
    if (!earlier.every((name) => this.#known.has(name))) {
      throw new CairnError(
        'conflict',
        'another process is writing backups to the same repository: only its backups are kept',
      );
    }
    const released = this.#released;
    this.#released = [];
    const rows = await db.snapshot();
    const snapshot = await writeSnapshot(fs, join(directory, 'saving'), rows).finally(() => rows.close());
    const number = String(++this.#number).padStart(16, '0');
    const file = await fs.open(snapshot.path, 'read');
    try {
      for (const copy of copies) {
        const name = `${folder}${number}-${copy}-${hashHex(snapshot.hash)}`;
        this.#known.add(name);
        await objects.putLarge(name, snapshot.bytes, (start, end) => filePieces(file!, start, end));
      }
    } catch (error) {
      this.#released = released.concat(this.#released);
      throw error;
    } finally {
      await file?.close();
      await fs.remove(snapshot.path);
    }
    await objects.delete([...earlier, ...released]);
  }
}

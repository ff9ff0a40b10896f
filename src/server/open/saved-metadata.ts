// The metadata of a bucket in the bucket itself: the newest object under `saved/`, a snapshot of all rows. What the metadata has let
// go since it was saved last is deleted after the next time, so that the saved one can always be gone back to.

import { join } from 'node:path';
import { Semaphore } from '../../base/async/semaphore.js';
import { type Clock, sleep } from '../../base/clock.js';
import { hashHex, parseHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { OpenFile } from '../../lib/log/file-system.js';
import { privateFileSystem as fs } from '../../lib/log/node-file-system.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { loadSnapshot, writeSnapshot } from '../../meta/raft/snapshot-file.js';
import type { RowDb } from '../../meta/row-db.js';

const folder = 'saved/';

/** `failed_precondition` for a bucket of backups. Other metadata than theirs would take most of its objects for left over. */
export async function refuseBackups(objects: Pick<ObjectStore, 'list'>): Promise<void> {
  for await (const _saved of objects.list(folder)) {
    throw new CairnError(
      'failed_precondition',
      'the bucket has backups, which only `cairn backup` and `cairn restore` can use: name another folder',
    );
  }
}

export interface SavedMetadataDeps {
  readonly objects: ObjectStore;
  readonly db: RowDb;
  /** Has room for a copy of the metadata. */
  readonly directory: string;
}

export class SavedMetadata {
  /** The bucket for whoever uses it by this metadata. Closing it does nothing. */
  readonly objects: ObjectStore;
  readonly #deps: SavedMetadataDeps;
  readonly #turns = new Semaphore(1);
  /** Names that this process knows of, also of those that may appear after their `put` has failed. */
  readonly #known = new Set<string>();
  #released: string[] = [];
  #number = 0;

  constructor(deps: SavedMetadataDeps) {
    const { objects } = deps;
    this.#deps = deps;
    this.objects = {
      put: (...call) => objects.put(...call),
      putLarge: (...call) => objects.putLarge(...call),
      get: (...call) => objects.get(...call),
      list: (...call) => objects.list(...call),
      deleteUnfinished: (...call) => objects.deleteUnfinished(...call),
      delete: async (names) => {
        // Any others are found among what their sessions have left.
        const room = limits.bucketGarbageCountMax - this.#released.length;
        this.#released = this.#released.concat(names.slice(0, Math.max(0, room)));
      },
      close: async () => {},
    };
  }

  /** Fills the empty database with what was saved last. False if there is none. */
  async load(): Promise<boolean> {
    const { objects, db, directory } = this.#deps;
    let newest: { readonly name: string; readonly sizeBytes: number } | undefined;
    for await (const object of objects.list(folder)) {
      this.#known.add(object.name);
      newest = object;
    }
    if (newest === undefined) return false;
    const { name, sizeBytes } = newest;
    this.#number = Number.parseInt(name.slice(folder.length), 10);
    const path = join(directory, 'loading');
    const file = await fs.create(path);
    try {
      for (let start = 0; start < sizeBytes; start += limits.objectReadBytesMax) {
        const bytes = await objects.get(name, { start, end: Math.min(start + limits.objectReadBytesMax, sizeBytes) });
        if (bytes === undefined) throw new CairnError('conflict', 'another backup is being written: try again');
        await file.write([bytes], start);
      }
    } finally {
      await file.close();
    }
    await loadSnapshot(fs, { path, hash: parseHash(name.slice(-64)), bytes: sizeBytes }, db);
    await fs.remove(path);
    return true;
  }

  /** Saves the metadata as it is now. `conflict` when another process has saved its own meanwhile. */
  save(): Promise<void> {
    return this.#turns.run(() => this.#save());
  }

  async #save(): Promise<void> {
    const { objects, db, directory } = this.#deps;
    const earlier: string[] = [];
    for await (const { name } of objects.list(folder)) earlier.push(name);
    if (!earlier.every((name) => this.#known.has(name))) {
      throw new CairnError('conflict', 'another process writes backups to the same place: only its own count');
    }
    const released = this.#released;
    this.#released = [];
    const rows = await db.snapshot();
    const snapshot = await writeSnapshot(fs, directory, ++this.#number, rows).finally(() => rows.close());
    const name = `${folder}${String(this.#number).padStart(16, '0')}-${hashHex(snapshot.hash)}`;
    this.#known.add(name);
    const file = await fs.open(snapshot.path, 'read');
    try {
      await objects.putLarge(name, snapshot.bytes, (start, end) => piecesOf(file!, start, end));
    } catch (error) {
      this.#released = released.concat(this.#released);
      throw error;
    } finally {
      await file?.close();
      await fs.remove(snapshot.path);
    }
    await objects.delete([...earlier, ...released]);
  }

  /** Returns a function that ends it. `onFailed` is told why it was not done; the next time makes up for it. */
  saveRegularly(clock: Clock, onFailed: (error: unknown) => void): () => Promise<void> {
    const stopping = new AbortController();
    const saving = (async () => {
      for (;;) {
        await sleep(clock, limits.backupSaveMilliseconds, stopping.signal);
        if (stopping.signal.aborted) return;
        await this.save().catch(onFailed);
      }
    })();
    return () => {
      stopping.abort();
      return saving;
    };
  }
}

async function* piecesOf(file: OpenFile, start: number, end: number): AsyncGenerator<Uint8Array> {
  for (let at = start; at < end; at += limits.readBytesMax) {
    const piece = new Uint8Array(Math.min(limits.readBytesMax, end - at));
    yield piece.subarray(0, await file.read(piece, at));
  }
}

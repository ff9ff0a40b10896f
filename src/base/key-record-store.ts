// Few bytes under keys of 32 bytes, kept beside the blobs and as durable as these. A note can be replaced: the last one written
// under a key counts. Keys are hashes, so that they spread, and of another function than the names of blobs.

import type { BlobHash, Digest } from './digest.js';

export interface KeyRecord {
  readonly key: BlobHash;
  /** At most `keyRecordBytesMax`. They must not change until the note is written. */
  readonly bytes: Uint8Array;
}

export interface KeyRecordStore {
  /** What was last written under each key, in order; undefined where there is nothing, or it is damaged. */
  read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]>;
  /** Resolves when all are durable, and visible to every later call. */
  write(keyRecords: readonly KeyRecord[]): Promise<void>;
  /** The same for notes that are never replaced by others: those that are there already need not be written again. */
  keep(keyRecords: readonly KeyRecord[]): Promise<void>;
  /** Resolves when somebody next writes under this key, or the signal is raised. */
  written(key: BlobHash, signal: AbortSignal): Promise<void>;
}

export interface ListedKeyRecord {
  readonly key: BlobHash;
  /** Undefined if it is damaged. */
  readonly bytes: Uint8Array | undefined;
}

/** A note as it was at some moment. */
export interface FoundKeyRecord extends ListedKeyRecord {
  /** Another one after each write, and also after some other events. */
  readonly version: string;
}

/** What can be done where all notes are at hand. */
export interface ListableKeyRecords extends KeyRecordStore {
  readonly count: number;
  /** In order of keys, from behind `after`; fewer than `limit` mean the end. */
  list(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
  /** Called in the moment in which a note becomes visible, with its key and how long it is. */
  onWritten: (note: Digest) => void;
}

/** All that can be done where the notes are kept. */
export interface LocalKeyRecordStore extends ListableKeyRecords {
  /** Where there is a note already, `replaces` says whether the new one takes its place. */
  write(keyRecords: readonly KeyRecord[], replaces?: (known: Uint8Array, note: KeyRecord) => boolean): Promise<void>;
  /** Need not look further than `end`, and may return fewer for that reason. */
  list(after: BlobHash | undefined, limit: number, end?: BlobHash): Promise<FoundKeyRecord[]>;
  /** Returns for each key, in order, whether there was a note. */
  delete(keys: readonly BlobHash[]): Promise<boolean[]>;
  /**
   * Deletes those of the notes that are as they were found, and returns how many. Asks `isHeld` about each when nobody can
   * find it any more: then it may still stay.
   */
  drop(keyRecords: readonly FoundKeyRecord[], isHeld: (key: BlobHash) => boolean): Promise<number>;
}

/** Writes those of the notes whose keys have none. */
export async function writeMissing(
  store: Pick<KeyRecordStore, 'read' | 'write'>,
  keyRecords: readonly KeyRecord[],
): Promise<void> {
  const written = await store.read(keyRecords.map(({ key }) => key));
  const missing = keyRecords.filter((_, index) => written[index] === undefined);
  if (missing.length > 0) await store.write(missing);
}

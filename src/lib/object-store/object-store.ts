// What Cairn needs of an object store, S3's own words left out. Its rules let a store answer in spite of lost answers and
// repeated requests:
//   - a name always means the same bytes, so that storing them again is harmless. Nobody gives a name a second meaning, also
//     not after its object was deleted;
//   - after a failed `put` the object may exist, or come to exist much later, as the request may still be on its way. The same
//     is true of an object that was stored with several attempts and then deleted;
//   - an implementation repeats what fails, for some time, and then fails with `unavailable`. Errors with other codes are not
//     worth another attempt until somebody has changed something.
//
// Names are made of letters, digits, `-`, `_`, `.` and `/`. None begins or ends with `/`, and none is the folder of another
// (`a` beside `a/b`): some servers keep their objects as files.

import type { ByteRange } from '../../base/range.js';

export interface StoredObject {
  readonly name: string;
  readonly sizeBytes: number;
}

export interface ObjectCallOptions {
  /** Ends the call with `canceled`. */
  readonly signal?: AbortSignal | undefined;
}

/** Yields the bytes from `start` up to `end`. */
export type ReadPart = (start: number, end: number) => AsyncIterable<Uint8Array>;

export interface ObjectStore {
  /** Durable, and readable under `name`, once this resolves. The pieces must not change until then. */
  put(name: string, pieces: readonly Uint8Array[], options?: ObjectCallOptions): Promise<void>;
  /** The same for what is too large for memory. `read` is called for each part, and again when a part is sent again. */
  putLarge(name: string, sizeBytes: number, read: ReadPart, options?: ObjectCallOptions): Promise<void>;
  /**
   * The whole object, or as much of a range as the object has, which may be nothing. A range is not empty. At most
   * `objectReadBytesMax` bytes. The caller owns them. `undefined` when there is no such object.
   */
  get(name: string, range?: ByteRange, options?: ObjectCallOptions): Promise<Uint8Array | undefined>;
  /** The objects whose names begin so, in any order: some servers sort folder by folder, and some not at all. */
  list(prefix: string): AsyncIterable<StoredObject>;
  /** It does not matter whether they exist. After a failure some may be deleted. */
  delete(names: readonly string[]): Promise<void>;
  /** Aborts the unfinished uploads of large objects whose names begin so. Spares those that are not abandoned. */
  deleteUnfinished(prefix: string, isAbandoned: (name: string) => Promise<boolean>): Promise<void>;
  /** Ends calls under way with `unavailable`, like all later ones. */
  close(): Promise<void>;
}

// Which callers may read a git-lfs object by its SHA-256. That hash is in every clone, so it is no capability.

import type { BlobHash } from '../digest.js';

export interface LfsReaders {
  /** The repositories that have recorded the object. */
  readonly repositories: readonly string[];
  /** Opaque IDs of other callers that have uploaded its bytes. */
  readonly uploaders: readonly string[];
}

export interface LfsAccess {
  /** Set on a tier, which learns an object's readers from a lookup of the object. */
  readonly isRemote?: true;
  /** False only if no repository has recorded the object. Cheap enough for every read. */
  mayBeRecorded(oid: BlobHash): boolean;
  /** In order; undefined for an unrecorded object. Throws if that cannot be known. */
  readersOf(oids: readonly BlobHash[]): Promise<(LfsReaders | undefined)[]>;
  /** The caller must have verified the uploader's bytes. */
  addUploader(oid: BlobHash, uploader: string): Promise<void>;
}

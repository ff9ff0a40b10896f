// Writes a cache value and its key, in any thread. The calling thread receives and hashes the bytes, and the key's writer on
// the main thread decides and commits. A new key joins the group commit of its value, so both need one sync of the log.

import type { Digest } from '../../base/digest.js';
import type { WholeBlobs } from '../../base/node/whole-blobs.js';
import type { BlobSource, BlobStore, NamedBlob, WriteOptions } from '../../base/store/blob-store.js';
import type { KeyRecord } from '../../base/store/key-record-store.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import type { KeyWrite } from './cache-key.js';
import type { ValueOptions } from './forwarded-calls.js';

export type KeyOptions = Pick<ValueOptions, 'details' | 'mustBeNew' | 'isValue'>;

/** The write of one key, from its admission until `close`. */
export interface PendingKey {
  /** How the store is to keep the value. */
  readonly storage: Pick<WriteOptions, 'collectable' | 'isValue'>;
  /** Keeps GC and eviction from the value until `close`. */
  hold(value: Digest): void;
  /** The key's record, if it may be committed together with the value. */
  earlyRecord(value: Digest): Promise<KeyRecord | undefined>;
  /** Points the key to the stored value. Throws `already_exists` for `mustBeNew`, and for a write-once key. */
  commit(value: Digest): Promise<void>;
  close(): void;
}

/** Both methods throw in maintenance, and for `mustBeNew`. */
export interface KeyCommitter {
  begin(name: KeyWrite, options: KeyOptions): Promise<PendingKey>;
  /** Also stores the value. Its bytes are valid until this settles. */
  putWhole(name: KeyWrite, value: NamedBlob, options: KeyOptions): Promise<void>;
}

export interface PutValueDeps {
  readonly keys: KeyCommitter;
  readonly store: Pick<BlobStore, 'write'>;
  readonly wholeBlobs: WholeBlobs;
}

export function putValue(
  deps: PutValueDeps,
  name: KeyWrite,
  value: BlobSource,
  options: ValueOptions = {},
): Promise<void> {
  const { details = {}, mustBeNew, isValue } = options;
  const keyOptions = { details, mustBeNew, isValue };
  const putWhole = (bytes: Uint8Array) => deps.keys.putWhole(name, { digest: digestBlob(bytes), bytes }, keyOptions);
  return (
    deps.wholeBlobs.receive(value, options, putWhole) ??
    deps.keys.begin(name, keyOptions).then((key) => putStreamed(deps, key, value, options).finally(key.close))
  );
}

async function putStreamed(
  { store }: PutValueDeps,
  { storage, hold, earlyRecord, commit }: PendingKey,
  value: BlobSource,
  { size, quota, signal }: ValueOptions,
): Promise<void> {
  const options = { size, quota, signal, onVerified: hold, keyRecordOf: earlyRecord, ...storage };
  await commit((await store.write(value, options)).digest);
}

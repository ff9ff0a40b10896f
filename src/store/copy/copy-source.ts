// What a copy reads from, and which of its errors mean that a blob is lost.

import { allDone } from '../../base/async/all-done.js';
import { concatBytes } from '../../base/bytes.js';
import type { Digest } from '../../base/digest.js';
import { formatHash } from '../../base/digest.js';
import type { ErrorCode } from '../../base/errors.js';
import { CairnError } from '../../base/errors.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { StoredForms } from './stored-forms.js';

/** Why a blob could not be read: undefined if it is missing, otherwise the read error. */
export type Loss = CairnError | undefined;

export interface CopySource extends Pick<BlobStore, 'open'> {
  /** Returns the bytes or the `Loss` of each blob, in order. The sizes must total at most `batchReadBytesMax`. */
  readSmall(digests: readonly Digest[]): Promise<(Uint8Array | Loss)[]>;
  read(digest: Digest): AsyncIterable<Uint8Array>;
  /** Without it, all blobs are copied plain. */
  readonly forms?: StoredForms | undefined;
}

export function sourceOver(store: Pick<BlobStore, 'open'>, forms?: StoredForms): CopySource {
  async function* read({ hash }: Digest) {
    const handle = await store.open(hash);
    if (handle === undefined) throw new CairnError('not_found', `blob ${formatHash(hash)} not found`);
    try {
      yield* blobPieces(handle);
    } finally {
      await handle.close();
    }
  }
  const readOne = async (digest: Digest) => {
    return concatBytes(await Array.fromAsync(read(digest)));
  };
  return {
    forms,
    open: (hash) => store.open(hash),
    read,
    readSmall: (digests) => allDone(digests.map((digest) => readOne(digest).catch(lossIn))),
  };
}

/** One unreadable blob can fail a whole batch read, so a failed batch is retried blob by blob. */
export async function readBatch(from: CopySource, digests: readonly Digest[]): Promise<(Uint8Array | Loss)[]> {
  if (digests.length === 0) return [];
  try {
    return await from.readSmall(digests);
  } catch (error) {
    const loss = lossIn(error);
    if (digests.length === 1) return [loss];
    const found: (Uint8Array | Loss)[] = [];
    // Once a server has detected the damage, it reports the blob as missing, so keep the first error.
    for (const digest of digests) found.push((await readBatch(from, [digest]))[0] ?? loss);
    return found;
  }
}

/** Includes `internal`, which is how a batch read reports a disk error on the server. */
const blobErrorCodes: readonly ErrorCode[] = ['corrupt', 'storage', 'internal'];

/** Rethrows errors that are not about the blob. */
export function lossIn(error: unknown): Loss {
  if (!(error instanceof CairnError)) throw error;
  if (error.code === 'not_found') return undefined;
  if (blobErrorCodes.includes(error.code)) return error;
  throw error;
}

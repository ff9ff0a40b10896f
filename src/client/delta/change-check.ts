// Detects that the content of a file's delta has changed. The server cannot, because most of it is never sent.

import { interruptible } from '../../base/async/interruptible.js';
import { type Digest, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import { createHasher, digestBlob } from '../../lib/blake3/hasher.js';
import type { DeltaUpload } from '../transport/delta-calls.js';

/** The result of the first pass over the content, and the function that repeats it. */
export interface FirstRead {
  readonly digest: Digest;
  repeat(source: BlobSource): Promise<Digest>;
}

/** The check throws `digest_mismatch` if the content has changed. All its calls together read the content at most once. */
export function changeCheck(
  size: number,
  { digest, repeat }: FirstRead,
  { reopenIfChanged }: DeltaUpload,
): () => Promise<void> {
  let repeated: Promise<Digest> | undefined;
  return async () => {
    const source = await reopenIfChanged?.();
    if (source === undefined) return;
    repeated ??= repeat(source);
    if (!hashesEqual((await repeated).hash, digest.hash) || digest.size !== size) {
      throw new CairnError('digest_mismatch', 'the content changed during the upload');
    }
  };
}

export async function digestOf(source: BlobSource, signal: AbortSignal | undefined): Promise<Digest> {
  if (source instanceof Uint8Array) return digestBlob(source);
  const hasher = createHasher();
  try {
    for await (const piece of interruptible(source, signal)) hasher.update(piece);
  } catch (error) {
    hasher.discard();
    throw error;
  }
  return hasher.digest();
}

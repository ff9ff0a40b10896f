// Recomputes the BLAKE3 parent nodes of each blob that has an outboard, and compares them with the stored ones.

import { join } from 'node:path';
import { type Digest, formatHash, hashHex, hashKey, isHashText, parseHash, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { allParentsBytes, computeParents } from '../../../lib/blake3/slice/compute-parents.js';
import { parentBytes, SubtreeHasher } from '../../../lib/blake3/slice/subtree-hasher.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import { nodeFileSystem as fs } from '../../../lib/log/node-file-system.js';
import type { BlobsToCheck, CheckDeps } from './finding.js';

/** Skips the outboards of damaged blobs, and of deleted blobs, which the next start removes. */
export async function checkOutboards({ data, report }: CheckDeps, blobs: BlobsToCheck): Promise<void> {
  const names = (await fs.list(join(data, 'outboards'))).filter(isHashText);
  const hasher = names.length === 0 ? undefined : await SubtreeHasher.load();
  for (const hash of names.map(parseHash)) {
    const row = blobs.table.get(hash);
    if (row === undefined || blobs.damaged.has(hashKey(hash))) continue;
    const where = `outboards/${hashHex(hash)}`;
    const file = await fs.open(join(data, where), 'read');
    const isSame = file !== undefined && (await isOutboardOf(hasher!, blobs, toDigest(hash, row.size), file));
    if (isSame) continue;
    const what = `the outboard of ${formatHash(hash)} is damaged`;
    report({ where, what, advice: 'the next verified read rebuilds it; --repair deletes it', isDerived: true });
  }
}

async function isOutboardOf(
  hasher: SubtreeHasher,
  { store }: BlobsToCheck,
  digest: Digest,
  file: OpenFile,
): Promise<boolean> {
  const handle = await store.open(digest.hash);
  if (handle === undefined) throw new CairnError('corrupt', `${formatHash(digest.hash)} has disappeared`);
  const stored = new Uint8Array(allParentsBytes(storeLimits.readBytesMax));
  let isSame = (await file.size()) === allParentsBytes(digest.size);
  try {
    if (!isSame) return false;
    await computeParents(hasher, {
      digest,
      read: (range) => handle.read(range),
      async write(parents, index) {
        const there = stored.subarray(0, await file.read(stored.subarray(0, parents.length), index * parentBytes));
        if (Buffer.compare(there, parents) !== 0) isSame = false;
      },
    });
    return isSame;
  } finally {
    await handle.close();
    await file.close();
  }
}

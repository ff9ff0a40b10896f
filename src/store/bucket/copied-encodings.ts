// Makes the commit log item of a blob that has arrived as frames, and keeps those frames.

import { CairnError } from '../../base/errors.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import type { Collectable } from '../../base/store/blob-store.js';
import { blockCount } from '../../lib/log/block-checksums.js';
import { FrameTable } from '../cas/encoding/frame-table.js';
import { emptyHandle } from '../cas/files/blob-handles.js';
import { compressedPackedRecord } from '../cas/rows/blob-records.js';
import { roundStoredSize } from '../cas/rows/table-slot.js';
import { type Spooled, spooledSize } from '../cas/writes/spool.js';
import type { BlobItem } from './format/log-object.js';
import type { BlobItems } from './write/blob-items.js';

/** `spooled` comes from a `FrameSpool`. */
export async function framesItem(
  items: Pick<BlobItems, 'compressLarge'>,
  spooled: Spooled,
  collectable: Collectable | undefined,
): Promise<BlobItem> {
  const { digest } = spooled;
  const { hash, size } = digest;
  const verifiedFrames = framesIn(spooled);
  if (
    size > bucketLimits.bucketCompressedInMemoryBytesMax ||
    spooledSize(spooled) > bucketLimits.sharedObjectBlobBytesMax
  ) {
    const source = { ...emptyHandle(digest), verifiedFrames };
    return (await items.compressLarge(source, collectable, async () => {}))!;
  }
  const frames = await Array.fromAsync(verifiedFrames);
  const storedSize = roundStoredSize(size, spooledSize(spooled));
  return {
    entry: { kind: 'packed', hash, size, collectable, encoding: 'compressed', storedSize },
    record: compressedPackedRecord(digest, frames, collectable),
  };
}

async function* framesIn(spooled: Spooled): AsyncGenerator<Uint8Array> {
  if (spooled.kind === 'packed') return yield spooled.bytes;
  const table = new FrameTable(spooled.table);
  for (let block = 0; block < blockCount(spooled.digest.size); block++) {
    const frame = new Uint8Array(table.startOf(block + 1) - table.startOf(block));
    await spooled.file.read(frame, table.startOf(block));
    if (!table.matches(block, frame)) throw new CairnError('storage', `${spooled.file.path} has changed`);
    yield frame;
  }
}

// A blob on its way into the log, and its compression by a store that compresses during the write.

import { storeLimits } from '../../../base/limits/store.js';
import type { BufferScope } from '../../../base/node/buffer-scope.js';
import type { Collectable, NamedBlob, WriteManyOptions } from '../../../base/store/blob-store.js';
import type { NewRecord } from '../../../lib/log/record.js';
import { isCompressibleSize, uploadFrameOf, uploadFramesBytesMax, uploadShrinks } from '../encoding/compress-blob.js';
import { framesRecord, packedBlobRecord } from '../rows/blob-records.js';
import { type BlobRow, roundStoredSize } from '../rows/table-slot.js';

const { blockBytes } = storeLimits;
/** A cache keeps a client's frame that has at most this fraction of the blob's size. */
const keptFrameFractionMax = 7 / 8;

/** The digest is verified. */
export interface PackedBlob extends NamedBlob {
  /** Undefined until compression was tried. If it is a list, `bytes` are the blob's frames, and these their lengths. */
  readonly form?: 'incompressible' | readonly number[] | undefined;
}

export function isPackable({ digest, bytes, form }: PackedBlob, packs: WriteManyOptions['packs']): boolean {
  if (packs === 'chunks') return digest.size <= storeLimits.packedChunkBytesMax;
  return (
    (form ? digest.size : bytes.length) <= (packs ? storeLimits.packableBlobBytesMax : storeLimits.packedBlobBytesMax)
  );
}

/** Idempotent. New frames are in one of `buffers`. */
export function compressPacked(blob: PackedBlob, buffers: BufferScope): PackedBlob {
  const { digest, bytes, form, frame } = blob;
  if (form !== undefined || !isCompressibleSize(digest.size)) return blob;
  // A frame that saves little may come from a client that has hardly tried.
  if (frame !== undefined && frame.length <= keptFrameFractionMax * digest.size) {
    return { digest, bytes: frame, form: [frame.length] };
  }
  const frames = buffers.take(uploadFramesBytesMax(bytes.length));
  const lengths: number[] = [];
  let storedSize = 0;
  for (let at = 0; at < bytes.length; at += blockBytes) {
    const { length } = uploadFrameOf(bytes.subarray(at, at + blockBytes), frames.subarray(storedSize));
    lengths.push(length);
    storedSize += length;
  }
  if (uploadShrinks(storedSize, digest.size)) return { digest, bytes: frames.subarray(0, storedSize), form: lengths };
  buffers.release(frames, true);
  return { digest, bytes, form: 'incompressible' };
}

export function packedRecordOf({ digest, bytes, form }: PackedBlob, collectable: Collectable | undefined): NewRecord {
  return typeof form === 'object'
    ? framesRecord(digest, bytes, form, collectable)
    : packedBlobRecord(digest.hash, bytes, collectable);
}

/** The blob's row, without its size and location. */
export function packedKindOf(
  { digest, bytes, form }: PackedBlob,
  collectable: Collectable | undefined,
): Omit<BlobRow, 'size' | 'segment' | 'offset'> {
  if (typeof form !== 'object') return { large: false, collectable, encoding: form };
  return { large: false, collectable, encoding: 'compressed', storedSize: roundStoredSize(digest.size, bytes.length) };
}

// Derives the record of a large blob from its file alone, for a store that has lost the record. The file's name has the
// blob's hash, which shows whether the file is intact, and whether it is plain or compressed.

import { type Digest, hashesEqual } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { createHasher } from '../../../lib/blake3/hasher.js';
import { BlockChecksums, blockCount } from '../../../lib/log/block-checksums.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import type { NewRecord } from '../../../lib/log/record.js';
import { frameBytesMax, splitFrames } from '../../../lib/zstd/frame-format.js';
import { decompressFrame } from '../../../lib/zstd/zstd.js';
import { FrameTable } from '../encoding/frame-table.js';
import { largeBlobRecord } from '../rows/blob-records.js';
import type { LargeFileName } from './large-files.js';

const { blockBytes } = storeLimits;

/**
 * Undefined unless the content has the hash. The record is the cautious one: the blob is standalone, and the path of a
 * plain file may be in use.
 */
export async function identifyFile(file: OpenFile, name: LargeFileName): Promise<NewRecord | undefined> {
  const storedSize = await file.size();
  const about = { file: name.file, unsynced: false };
  // This comes first, because it fails within the first bytes of most plain files.
  const decoded = await digestOf(blocksOf(file, storedSize));
  if (hashesEqual(decoded.hash, name.hash)) {
    const table = FrameTable.empty(blockCount(decoded.size));
    for await (const { frame } of blocksOf(file, storedSize)) table.append(frame);
    return table.storedSize === storedSize
      ? largeBlobRecord(decoded, { ...about, storedSize }, table.bytes)
      : undefined;
  }
  const checksums = new BlockChecksums();
  const plain = await digestOf(piecesOf(file, storedSize, checksums));
  return hashesEqual(plain.hash, name.hash) ? largeBlobRecord(plain, about, checksums.finish()) : undefined;
}

async function digestOf(pieces: AsyncIterable<{ readonly content: Uint8Array }>): Promise<Digest> {
  const hasher = createHasher();
  try {
    for await (const { content } of pieces) hasher.update(content);
  } catch (error) {
    hasher.discard();
    throw error;
  }
  return hasher.digest();
}

async function* piecesOf(file: OpenFile, size: number, checksums: BlockChecksums) {
  const buffer = new Uint8Array(Math.min(size, storeLimits.readBytesMax));
  for (let at = 0; at < size; at += buffer.length) {
    const content = buffer.subarray(0, await file.read(buffer, at));
    checksums.update(content);
    yield { content };
  }
}

/** Reads the file as one zstd frame for each block. Ends early where it is anything else. */
async function* blocksOf(file: OpenFile, size: number) {
  const buffer = new Uint8Array(frameBytesMax(blockBytes));
  for (let at = 0; at < size;) {
    const block = firstBlock(buffer.subarray(0, await file.read(buffer, at)));
    if (block === undefined) return;
    yield block;
    if (block.content.length < blockBytes) return;
    at += block.frame.length;
  }
}

function firstBlock(bytes: Uint8Array): { frame: Uint8Array; content: Uint8Array } | undefined {
  try {
    const [frame] = splitFrames(bytes);
    const content = frame && decompressFrame(frame, new Uint8Array(blockBytes));
    return content?.length ? { frame: frame!.bytes, content } : undefined;
  } catch (error) {
    if (errorCode(error) !== 'invalid_argument') throw error;
    return undefined;
  }
}

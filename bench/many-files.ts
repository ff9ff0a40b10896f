// Builds the data directory of a stopped server with many small files: tiny chunks, their manifests and the metadata
// rows. Blobs are appended directly to the log in large batches; the store indexes them when it is next opened.

import { createHash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { systemClock } from '../src/base/clock.js';
import type { BlobHash } from '../src/base/digest.js';
import { limits } from '../src/base/limits.js';
import { systemRandom } from '../src/base/random.js';
import type { Chunk } from '../src/format/chunk/chunk.js';
import { encodeLeaf } from '../src/format/chunk/manifest-node.js';
import { digestBlob } from '../src/lib/blake3/hasher.js';
import { Log } from '../src/lib/log/log.js';
import { nodeFileSystem } from '../src/lib/log/node-file-system.js';
import type { Operation } from '../src/meta/kv.js';
import { LevelKv } from '../src/meta/level-kv.js';
import { encodeCounts, encodeFileRow, encodeVersionRow, type FileRow, fileKeys } from '../src/names/file/file-rows.js';
import { packedBlobRecord } from '../src/store/cas/rows/blob-records.js';
import { concurrently } from './harness.js';
import { openBenchStore } from './local-store.js';

/** Nine chunks and a manifest. */
export const blobsPerFile = 10;
const chunkCount = blobsPerFile - 1;
const chunkBytes = 32;
const fileBytes = chunkBytes * chunkCount;
/** Each file adds three rows to a transaction. */
const filesPerTransaction = 32;
const transactionsInFlight = 16;

/** Returns the file ids. */
export async function fillWithFiles(data: string, count: number): Promise<string[]> {
  const store = await openBenchStore(data);
  // The first collectable blob marks the directory as containing collectable blobs.
  await store.write(Buffer.from('collectable'), { collectable: true });
  await store.close();
  const log = await Log.open(
    {
      ...{ fs: nodeFileSystem, directory: join(data, 'log'), durability: 'disk', random: systemRandom },
      ...{ clock: systemClock, segmentBytesTarget: limits.segmentBytesTarget },
    },
    undefined,
    () => {},
  );
  const kv = await LevelKv.open({ directory: join(data, 'meta'), nodeId: 'bench' });
  // Ascending ids, because LevelDB ingests sorted keys many times faster.
  const ids = Array.from({ length: count }, (_, index) => {
    const start = Math.floor((index / count) * 2 ** 32);
    return `f_${start.toString(16).padStart(8, '0')}${randomBytes(4).toString('hex')}`;
  });
  try {
    await concurrently(transactionsInFlight, Math.ceil(count / filesPerTransaction), async (turn) => {
      const files = ids.slice(turn * filesPerTransaction, (turn + 1) * filesPerTransaction);
      const contents = await storeContents(log, files.length);
      await kv.txn({ success: files.flatMap((id, i) => fileRows(id, contents[i]!)) });
    });
    const counts = new Map<string, number>();
    for (const id of ids) counts.set(id.slice(0, 4), (counts.get(id.slice(0, 4)) ?? 0) + 1);
    for (const [start, files] of counts) {
      const value = encodeCounts({ files, versions: files, chunks: files * chunkCount, bytes: files * fileBytes });
      await kv.txn({ success: [{ kind: 'put', key: fileKeys.countsOf(start), value }] });
    }
  } finally {
    await kv.close();
    await log.close();
  }
  await (await openBenchStore(data)).close();
  return ids;
}

/** Stores the contents of `count` files durably and returns their manifest roots. */
async function storeContents(log: Log, count: number): Promise<BlobHash[]> {
  await log.waitForSpace();
  const writes: Promise<void>[] = [];
  const write = (bytes: Uint8Array) => {
    const digest = digestBlob(bytes);
    writes.push(log.append(packedBlobRecord(digest.hash, bytes, true), () => {}));
    return digest;
  };
  const random = randomBytes(count * fileBytes);
  const manifests = Array.from({ length: count }, (_, file) => {
    const chunks = Array.from({ length: chunkCount }, (_, chunk): Chunk => {
      const start = file * fileBytes + chunk * chunkBytes;
      const bytes = random.subarray(start, start + chunkBytes);
      return { digest: write(bytes), sha256: createHash('sha256').update(bytes).digest() };
    });
    return write(encodeLeaf(chunks)).hash;
  });
  await Promise.all(writes);
  return manifests;
}

function fileRows(fileId: string, root: BlobHash): Operation[] {
  const manifest = { root, bytes: fileBytes, chunkCount };
  const latest = { version: 1, manifest, contentType: undefined, storedAt: 0 };
  const sums = { versions: 1, chunks: chunkCount, bytes: fileBytes };
  const row: FileRow = { fileId, name: `file ${fileId}`, createdAt: 0, latest, ...sums };
  return [
    { kind: 'put', key: fileKeys.byId(fileId), value: encodeFileRow(row) },
    { kind: 'put', key: fileKeys.byName(row.name), value: encodeFileRow(row) },
    { kind: 'put', key: fileKeys.version(fileId, 1), value: encodeVersionRow(latest) },
  ];
}

// Builds the data directory of a stopped server with many small files: tiny chunks, their manifests and the metadata
// rows. Blobs are appended directly to the log in large batches; the store indexes them when it is next opened.

import { createHash, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { systemClock } from '../src/base/clock.js';
import { type BlobHash, toDigest, toHash } from '../src/base/digest.js';
import { systemRandom } from '../src/base/random.js';
import type { Chunk } from '../src/format/chunk/chunk.js';
import { encodeLeaf } from '../src/format/chunk/manifest-node.js';
import { digestBlob } from '../src/lib/blake3/hasher.js';
import { Log } from '../src/lib/log/log.js';
import { nodeFileSystem } from '../src/lib/log/node-file-system.js';
import type { Operation } from '../src/meta/kv.js';
import { LevelKv } from '../src/meta/level-kv.js';
import { encodeCounts, encodeFileRow, encodeVersionRow, type FileRow, fileKeys } from '../src/names/file/file-rows.js';
import { segmentBytesTarget } from '../src/server/backend/data-directory.js';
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

export interface FillOptions {
  /** One file in this many is complete. The others have only what marking reads: a version row and a manifest. */
  readonly filesPerComplete?: number;
  /** A directory that caches filled stores between runs. */
  readonly kept?: string | undefined;
}

/** Returns the ids of the complete files. */
export async function fillWithFiles(
  data: string,
  count: number,
  { filesPerComplete = 1, kept }: FillOptions = {},
): Promise<string[]> {
  if (kept === undefined) return fill(data, count, filesPerComplete);
  const original = join(kept, `${count}-${filesPerComplete}`);
  const idsPath = `${original}.ids.json`;
  if (!existsSync(idsPath)) {
    await mkdir(dirname(original), { recursive: true });
    // Fails if the directory exists, for example after an interrupted fill.
    await mkdir(original);
    await writeFile(idsPath, JSON.stringify(await fill(original, count, filesPerComplete)));
  }
  await cp(original, data, { recursive: true });
  return JSON.parse(await readFile(idsPath, 'utf8'));
}

async function fill(data: string, count: number, filesPerComplete: number): Promise<string[]> {
  const store = await openBenchStore(data);
  // The first collectable blob marks the directory as containing collectable blobs.
  await store.write(Buffer.from('collectable'), { collectable: true });
  await store.close();
  const log = await Log.open(
    {
      fs: nodeFileSystem,
      directory: join(data, 'log'),
      durability: 'disk',
      random: systemRandom,
      clock: systemClock,
      segmentBytesTarget,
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
  const complete = new Set(ids.filter((_, index) => index % filesPerComplete === 0));
  try {
    await concurrently(transactionsInFlight, Math.ceil(count / filesPerTransaction), async (turn) => {
      const files = ids.slice(turn * filesPerTransaction, (turn + 1) * filesPerTransaction);
      const contents = await storeContents(
        log,
        files.map((id) => complete.has(id)),
      );
      await kv.txn({ success: files.flatMap((id, i) => fileRows(id, contents[i]!, complete.has(id))) });
    });
    const counts = new Map<string, number>();
    for (const id of complete) counts.set(id.slice(0, 4), (counts.get(id.slice(0, 4)) ?? 0) + 1);
    for (const [start, files] of counts) {
      const value = encodeCounts({ files, versions: files, chunks: files * chunkCount, bytes: files * fileBytes });
      await kv.txn({ success: [{ kind: 'put', key: fileKeys.countsOf(start), value }] });
    }
  } finally {
    await kv.close();
    await log.close();
  }
  await (await openBenchStore(data)).close();
  return [...complete];
}

/** Stores the contents of files durably and returns their manifest roots. */
async function storeContents(log: Log, areComplete: readonly boolean[]): Promise<BlobHash[]> {
  await log.waitForSpace();
  const writes: Promise<void>[] = [];
  const write = (bytes: Uint8Array) => {
    const digest = digestBlob(bytes);
    writes.push(log.append(packedBlobRecord(digest.hash, bytes, true), () => {}));
    return digest;
  };
  const random = randomBytes(areComplete.length * fileBytes);
  const manifests = areComplete.map((isComplete, file) => {
    const chunks = Array.from({ length: chunkCount }, (_, chunk): Chunk => {
      const start = file * fileBytes + chunk * chunkBytes;
      const bytes = random.subarray(start, start + chunkBytes);
      if (!isComplete) return { digest: toDigest(toHash(bytes), chunkBytes), sha256: bytes };
      return { digest: write(bytes), sha256: createHash('sha256').update(bytes).digest() };
    });
    return write(encodeLeaf(chunks)).hash;
  });
  await Promise.all(writes);
  return manifests;
}

function fileRows(fileId: string, root: BlobHash, isComplete: boolean): Operation[] {
  const manifest = { root, bytes: fileBytes, chunkCount };
  const latest = {
    version: 1,
    manifest,
    attributes: { contentType: undefined, writer: undefined, s3Headers: undefined },
    storedAt: 0,
  };
  const version: Operation = { kind: 'put', key: fileKeys.version(fileId, 1), value: encodeVersionRow(latest) };
  if (!isComplete) return [version];
  const sums = { versions: 1, chunks: chunkCount, bytes: fileBytes };
  const row: FileRow = { fileId, name: `file ${fileId}`, createdAt: 0, latest, ...sums };
  return [
    { kind: 'put', key: fileKeys.byId(fileId), value: encodeFileRow(row) },
    { kind: 'put', key: fileKeys.byName(row.name), value: encodeFileRow(row) },
    version,
  ];
}

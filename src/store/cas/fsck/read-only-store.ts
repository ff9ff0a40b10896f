// A `BlobStore` over a read-only data directory, such as a backup on read-only media. It takes no lock and changes
// nothing.

import { join } from 'node:path';
import { type BlobHash, type Digest, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { checkLog } from '../../../lib/log/check-log.js';
import { SegmentFiles } from '../../../lib/log/segment-files.js';
import type { EncodableStore } from '../encoding/encodable-store.js';
import { storedBlobOf } from '../encoding/stored-blobs.js';
import { isEmptyBlob, openBlob, recordAt } from '../files/open-blob.js';
import { tablePath } from '../load-known.js';
import { BlobTable } from '../rows/blob-table.js';
import { loadTable } from '../rows/table-file.js';
import { isHidden, unlessKeyRecord } from '../rows/table-slot.js';
import { applyRecord, type BlobCheck, decode, locatorOf } from './check-blobs.js';

type Directory = Pick<BlobCheck, 'fs' | 'directory' | 'random'>;

interface ReadOnlyStore extends BlobStore {
  readonly encodings: Pick<EncodableStore, 'findStored' | 'manifestOf' | 'openStored'>;
}

/** The caller checks the directory's `CAIRN` file. Writes and deletions fail with `failed_precondition`. */
export async function openReadOnlyStore(deps: Directory): Promise<ReadOnlyStore> {
  const table = await readTable(deps);
  const segments = new SegmentFiles(deps.fs, join(deps.directory, 'log'));
  const locator = {
    ...locatorOf(deps, table, segments, () => {}),
    find: (hash: BlobHash) => unlessKeyRecord(table.get(hash)),
  };
  let sorted: Digest[] | undefined;
  const all = () => {
    sorted ??= sortedBlobs(table);
    return sorted;
  };
  const refuse = () => Promise.reject(new CairnError('failed_precondition', `${deps.directory} is read-only`));
  return {
    encodings: {
      findStored: (hash) => storedBlobOf(hash, table.get(hash), () => false),
      openStored: (hash) => openBlob(locator, hash),
      async manifestOf(hash) {
        const row = locator.find(hash);
        const blob = row && (await recordAt(segments, row));
        return blob?.kind === 'chunked' ? blob.manifest : undefined;
      },
    },
    open: (hash) => openBlob(locator, hash),
    stat: async (hashes, options = {}) =>
      hashes.map((hash) => {
        const row = locator.find(hash);
        if (row === undefined) return isEmptyBlob(hash) ? { size: 0 } : undefined;
        return isHidden(row, options) ? undefined : { size: row.size };
      }),
    async list({ after, limit, collectableOnly }) {
      const blobs = collectableOnly ? all().filter(({ hash }) => table.get(hash)?.collectable) : all();
      const start = after === undefined ? 0 : indexAfter(blobs, after);
      return blobs.slice(start, start + limit);
    },
    async usage() {
      const usage = { blobs: 0, bytes: 0 };
      table.forEach((_hash, { keyRecord, collectable, size }) => {
        usage.blobs += keyRecord ? 0 : 1;
        usage.bytes += keyRecord || collectable === 'chunk' ? 0 : size;
      });
      return usage;
    },
    write: refuse,
    writeMany: refuse,
    delete: refuse,
    close: async () => segments.close(),
  };
}

/** Loads the checkpoint of a clean shutdown, or else replays the whole log. */
async function readTable({ fs, directory, random }: Directory): Promise<BlobTable> {
  const saved = await loadTable(fs, tablePath(directory, 'clean'));
  if (saved?.isComplete) return saved.table;
  const table = BlobTable.create(random);
  const onFlaw = () => {};
  await checkLog({
    fs,
    directory: join(directory, 'log'),
    wasClosed: false,
    onFlaw,
    onRecord(record) {
      const blob = decode(record, { directory, onFlaw });
      if (blob !== undefined) applyRecord(table, record.place, blob);
    },
  });
  return table;
}

function sortedBlobs(table: BlobTable): Digest[] {
  const blobs: Digest[] = [];
  table.forEach((hash, row) => {
    if (!row.keyRecord && !row.damaged) blobs.push(toDigest(hash, row.size));
  });
  return blobs.sort((a, b) => Buffer.compare(a.hash, b.hash));
}

function indexAfter(blobs: readonly Digest[], hash: BlobHash): number {
  let [from, to] = [0, blobs.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (Buffer.compare(blobs[middle]!.hash, hash) <= 0) from = middle + 1;
    else to = middle;
  }
  return from;
}

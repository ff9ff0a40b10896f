// Finds large blobs whose files are gone, and quarantines them. The catalog alone would report them as present, and the store would
// drop the upload that could repair them.

import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError, errorCode, lostContent } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { ManifestReader } from '../../format/chunk/manifest-reader.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { ChunkSource } from './encoding/encodable-store.js';
import type { LargeFiles } from './files/large-files.js';
import { fileOf } from './files/old-files.js';
import { isSameRow, recordAt } from './files/open-blob.js';
import { type QuarantineDeps, quarantine } from './quarantine.js';
import type { BlobRow } from './rows/blob-table.js';
import { usesFiles } from './rows/table-slot.js';

/** The large blobs whose files a start looks for. */
const startFileSampleCount = 16;

export interface MissingFilesDeps extends QuarantineDeps {
  readonly fs: FileSystem;
  readonly files: LargeFiles;
}

/** Checks all large blobs. */
export async function quarantineWithoutFile(deps: MissingFilesDeps): Promise<void> {
  const { catalog } = deps;
  for (let after: BlobHash | undefined; ;) {
    const hashes = (await catalog.list({ after, limit: storeLimits.indexStepRowsMax })).map(({ hash }) => hash);
    if (hashes.length === 0) return;
    for (const [index, row] of (await catalog.rows(hashes)).entries()) {
      if (row?.large && (await hasFile(deps, hashes[index]!, row).catch(unlessMoved)) !== true)
        await markMissing(deps, hashes[index]!, row);
    }
    after = hashes.at(-1);
  }
}

/** Checks a few large blobs, and all of them if one lacks its file, as after a copy without `large/`. */
export async function sampleFiles(deps: MissingFilesDeps): Promise<void> {
  if (await lacksSampledFile(deps)) await quarantineWithoutFile(deps);
}

/** Whether one of a few large blobs lacks its file. */
export async function lacksSampledFile(deps: MissingFilesDeps): Promise<boolean> {
  for (const { hash, row } of deps.catalog.table.sampleLarge(startFileSampleCount)) {
    // A disk that cannot read one blob must not prevent a start.
    const isMissing = (await hasFile(deps, hash, row).catch(() => true)) === false;
    // The store itself may have deleted or replaced the file meanwhile.
    if (isMissing && isSameRow(deps.catalog.find(hash), row)) return true;
  }
  return false;
}

/** Resolves once the chunks of a chunked blob are protected, or the blob is quarantined. */
export type ConfirmChunks = (hash: BlobHash) => Promise<void>;

/**
 * Before uploads are dropped as duplicates: quarantines the blobs whose files, or whose chunks' files, are gone. It first passes
 * the chunked ones to `confirmChunks`, and reads their manifests from `chunks`. Undefined if there is nothing to check.
 */
export function confirmFiles(
  deps: MissingFilesDeps,
  hashes: readonly BlobHash[],
  chunks: ChunkSource,
  confirmChunks: ConfirmChunks = async () => {},
): Promise<unknown> | undefined {
  let checks: Promise<void>[] | undefined;
  for (const hash of hashes) {
    const row = deps.catalog.find(hash);
    if (!usesFiles(row) || row.damaged) continue;
    checks ??= [];
    if (row.large) checks.push(confirmFile(deps, hash, row));
    else checks.push(confirmChunks(hash).then(() => confirmChunkFiles(deps, chunks, hash)));
  }
  return checks && Promise.all(checks);
}

async function confirmFile(deps: MissingFilesDeps, hash: BlobHash, row: BlobRow): Promise<void> {
  if ((await hasFile(deps, hash, row).catch(unlessMoved)) === false) await markMissing(deps, hash, row);
}

/** Checks only the chunks on this disk. Those of a replica may be on other nodes, which check their own. */
async function confirmChunkFiles(deps: MissingFilesDeps, chunks: ChunkSource, hash: BlobHash): Promise<void> {
  const { log, catalog } = deps;
  const row = catalog.find(hash);
  if (row?.encoding !== 'chunked' || row.damaged) return;
  try {
    const blob = await recordAt(log, row).catch(unlessMoved);
    if (blob?.kind !== 'chunked') return;
    for await (const { digest } of new ManifestReader(chunks, blob.manifest).chunksFrom(0)) {
      const chunk = catalog.find(digest.hash);
      if (chunk?.large && !chunk.damaged) await confirmFile(deps, digest.hash, chunk);
      if (catalog.find(digest.hash)?.damaged) throw lostContent(`the chunk ${formatHash(digest.hash)} is damaged`);
    }
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    await quarantine(deps, hash, row, error);
  }
}

/** Ignores the error of reading a record that compaction has moved. */
function unlessMoved(error: unknown): undefined {
  if (errorCode(error) !== 'not_found') throw error;
}

/** Undefined if the record that names the file is damaged. */
async function hasFile(deps: MissingFilesDeps, hash: BlobHash, row: BlobRow): Promise<boolean | undefined> {
  const name = await fileOf(deps, hash, row);
  if (name === undefined) return undefined;
  const file = await deps.fs.open(deps.files.pathOf(name), 'read');
  await file?.close();
  return file !== undefined;
}

/** Does nothing if the blob has another row by now. */
function markMissing(deps: MissingFilesDeps, hash: BlobHash, row: BlobRow): Promise<void> {
  return quarantine(deps, hash, row, new CairnError('corrupt', 'its file is missing'));
}

// Finds large blobs whose files are gone, and quarantines them. The catalog alone would report them as present, and the store would
// drop the upload that could repair them.

import type { BlobHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { LargeFiles } from './files/large-files.js';
import { fileOf } from './files/old-files.js';
import { type QuarantineDeps, quarantine } from './quarantine.js';
import type { BlobRow } from './rows/blob-table.js';

export interface MissingFilesDeps extends QuarantineDeps {
  readonly fs: FileSystem;
  readonly files: LargeFiles;
}

/** Checks all large blobs. */
export async function quarantineWithoutFile(deps: MissingFilesDeps): Promise<void> {
  const { catalog } = deps;
  for (let after: BlobHash | undefined; ; ) {
    const hashes = (await catalog.list({ after, limit: limits.indexStepRowsMax })).map(({ hash }) => hash);
    if (hashes.length === 0) return;
    for (const [index, row] of (await catalog.rows(hashes)).entries()) {
      if (row?.large && (await hasFile(deps, hashes[index]!, row)) !== true)
        await markMissing(deps, hashes[index]!, row);
    }
    after = hashes.at(-1);
  }
}

/** At a start: checks a few large blobs, and all of them if one lacks its file, as after a copy without `large/`. */
export async function sampleFiles(deps: MissingFilesDeps): Promise<void> {
  for (const { hash, row } of deps.catalog.table.sampleLarge(limits.startFileSampleCount)) {
    // A disk that cannot read one blob must not prevent the start.
    if ((await hasFile(deps, hash, row).catch(() => true)) === false) return quarantineWithoutFile(deps);
  }
}

/** Resolves once the chunks of a chunked blob are protected, or the blob is quarantined. */
export type ConfirmChunks = (hash: BlobHash) => Promise<void>;

/**
 * Before uploads are dropped as duplicates: quarantines the blobs whose files are gone, and passes the chunked ones to
 * `confirmChunks`. Undefined if there is nothing to check.
 */
export function confirmFiles(
  deps: MissingFilesDeps,
  hashes: readonly BlobHash[],
  confirmChunks?: ConfirmChunks,
): Promise<unknown> | undefined {
  let checks: Promise<void>[] | undefined;
  for (const hash of hashes) {
    const row = deps.catalog.find(hash);
    if (row === undefined || row.damaged) continue;
    const isChunked = row.encoding === 'chunked';
    const check = isChunked ? confirmChunks?.(hash) : row.large && confirmFile(deps, hash, row);
    if (!check) continue;
    checks ??= [];
    checks.push(check);
  }
  return checks && Promise.all(checks);
}

async function confirmFile(deps: MissingFilesDeps, hash: BlobHash, row: BlobRow): Promise<void> {
  const isPresent = await hasFile(deps, hash, row).catch((error: unknown) => {
    // Compaction has moved the record.
    if (errorCode(error) !== 'not_found') throw error;
  });
  if (isPresent === false) await markMissing(deps, hash, row);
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

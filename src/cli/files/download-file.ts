// Downloads a blob or a range into a regular file. With several jobs, ranges are fetched concurrently, and a whole blob
// is verified before the file is renamed into place. With one job, the file that is replaced is the base of a delta.
// The download of a whole blob continues the file that an interrupted run has left.

import type { FileHandle } from 'node:fs/promises';
import { type Digest, formatHash, hashesEqual, hashHex } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { commandLimits } from '../../base/limits/command.js';
import type { ByteRange } from '../../base/range.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { hashFile } from '../../client/local/hash-file.js';
import { writeDownload } from '../../client/local/write-download.js';
import { resumableBytesMin } from '../../client/local/write-resumable.js';
import { type FileWork, writeWhole } from '../../client/local/write-whole.js';
import { missingRanges } from './missing-ranges.js';

export interface FileDownload {
  readonly client: CairnClient;
  readonly digest: Digest;
  readonly range: ByteRange;
  /** Number of concurrent range requests. */
  readonly jobs: number;
  readonly path: string;
  /** Verify each piece against the digest before writing it. */
  readonly verify: boolean | undefined;
  readonly signal: AbortSignal;
  /** The count is negative if the download starts again. */
  onBytes(count: number): void;
  onReused(count: number): void;
}

export function downloadToFile(download: FileDownload): Promise<void> {
  const { digest, range, path, jobs, verify } = download;
  const isWhole = range.start === 0 && range.end === digest.size;
  const isResumable = isWhole && digest.size >= resumableBytesMin;
  const work: FileWork = async (file, temporary, stopResuming) => {
    try {
      if (isResumable && (await continueFile(download, file, temporary))) return;
      if (jobs === 1) await fetchPart(download, file, range, { like: path, stopResuming });
      else await fetchParts(download, file, [range]);
    } finally {
      await file.close();
    }
    if (isWhole && jobs > 1 && !verify && !(await hasDigest(temporary, digest))) {
      throw new CairnError('corrupt', `the downloaded bytes do not match ${formatHash(digest.hash)}`);
    }
  };
  return writeWhole(path, work, isResumable ? hashHex(digest.hash).slice(0, 32) : undefined);
}

/** Completes and verifies the file of an earlier run. If it returns false, the file is empty. */
async function continueFile(download: FileDownload, file: FileHandle, path: string): Promise<boolean> {
  const { digest, signal, onBytes, onReused } = download;
  if ((await file.stat()).size === 0) return false;
  const missing = await missingRanges(file, digest.size, signal);
  const keptBytes = missing.reduce((left, { start, end }) => left - (end - start), digest.size);
  onBytes(keptBytes);
  await fetchParts(download, file, missing);
  if (await hasDigest(path, digest)) {
    onReused(keptBytes);
    return true;
  }
  await file.truncate(0);
  onBytes(-digest.size);
  return false;
}

async function hasDigest(path: string, { hash }: Digest): Promise<boolean> {
  return hashesEqual((await hashFile(path)).hash, hash);
}

/** Cuts the ranges at multiples of `downloadPartBytes`, on which `missingRanges` relies. */
function* partsOf(ranges: readonly ByteRange[]): Generator<ByteRange> {
  for (const range of ranges) {
    for (let { start } = range; start < range.end;) {
      const end = Math.min(
        start - (start % commandLimits.downloadPartBytes) + commandLimits.downloadPartBytes,
        range.end,
      );
      yield { start, end };
      start = end;
    }
  }
}

async function fetchParts(download: FileDownload, file: FileHandle, ranges: readonly ByteRange[]): Promise<void> {
  const { jobs, signal } = download;
  const failed = new AbortController();
  const either = AbortSignal.any([signal, failed.signal]);
  // All jobs draw from one iterator.
  const parts = jobs === 1 ? ranges : partsOf(ranges);
  const job = async () => {
    for (const part of parts) await fetchPart({ ...download, signal: either }, file, part);
  };
  const work = Array.from({ length: jobs }, () =>
    job().catch((error: unknown) => {
      failed.abort(error);
    }),
  );
  await Promise.all(work);
  if (failed.signal.aborted) throw failed.signal.reason;
}

interface DeltaBase {
  readonly like: string;
  /** Called if the base is used: repeating the delta then costs less than fetching all that follows an interruption. */
  stopResuming(): Promise<void>;
}

async function fetchPart(download: FileDownload, file: FileHandle, part: ByteRange, base?: DeltaBase) {
  const { client, digest, range, verify, signal, onBytes } = download;
  const like = base?.like;
  let isDelta = false;
  const onReused = (count: number) => {
    isDelta = true;
    download.onReused(count);
  };
  const { start, end } = part;
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for await (const piece of client.get(digest, { start, length: end - start, verify, like, onReused, signal })) {
      if (isDelta) await base?.stopResuming();
      yield piece;
    }
  }
  await writeDownload(file, pieces(), { start: start - range.start, onWritten: onBytes });
}

// Downloads a blob or a range into a regular file. With several jobs, ranges are fetched concurrently, and a whole blob
// is verified before the file is renamed into place. With one job, the file that is replaced is the base of a delta.

import type { FileHandle } from 'node:fs/promises';
import { type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { ByteRange } from '../../base/range.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { hashFile } from '../../client/local/hash-file.js';
import { writeWhole } from '../terminal/write-whole.js';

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
  onBytes(count: number): void;
  onReused(count: number): void;
}

export function downloadToFile(download: FileDownload): Promise<void> {
  const { digest, range, path, jobs, verify } = download;
  return writeWhole(path, async (file, temporary) => {
    try {
      if (jobs === 1) await fetchPart(download, file, range, path);
      else await fetchParts(download, file);
    } finally {
      await file.close();
    }
    const whole = range.start === 0 && range.end === digest.size;
    if (whole && jobs > 1 && !verify && !hashesEqual((await hashFile(temporary)).hash, digest.hash)) {
      throw new CairnError('corrupt', `the downloaded bytes do not match ${formatHash(digest.hash)}`);
    }
  });
}

async function fetchParts(download: FileDownload, file: FileHandle): Promise<void> {
  const { range, jobs, signal } = download;
  const failed = new AbortController();
  const either = AbortSignal.any([signal, failed.signal]);
  let next = range.start;
  const job = async () => {
    while (next < range.end) {
      const start = next;
      next = Math.min(start + limits.downloadPartBytes, range.end);
      await fetchPart({ ...download, signal: either }, file, { start, end: next });
    }
  };
  const work = Array.from({ length: jobs }, () =>
    job().catch((error: unknown) => {
      failed.abort(error);
    }),
  );
  await Promise.all(work);
  if (failed.signal.aborted) throw failed.signal.reason;
}

async function fetchPart(download: FileDownload, file: FileHandle, part: ByteRange, like?: string) {
  const { client, digest, range, verify, signal, onBytes, onReused } = download;
  let at = part.start;
  for await (const piece of client.get(digest, { start: at, length: part.end - at, verify, like, onReused, signal })) {
    for (let written = 0; written < piece.length; ) {
      const { bytesWritten } = await file.write(piece, written, piece.length - written, at - range.start + written);
      written += bytesWritten;
    }
    at += piece.length;
    onBytes(piece.length);
  }
}

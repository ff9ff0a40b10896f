// The upload of a whole file, for every protocol and in any thread: check, cut and hash, store in batches, commit once.

import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { interruptible, throwIfCanceled } from '../../base/async/interruptible.js';
import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import { ChunkWriter, type ChunkWriterDeps } from './chunk-writer.js';
import type { StoredFile } from './file-info.js';
import { checkContentType, checkFileName } from './file-name.js';
import type { UploadOptions, VersionSink } from './pending-version.js';

export interface UploadFileDeps extends Pick<ChunkWriterDeps, 'chunking' | 'budget'> {
  beginVersion(name: string, options: UploadOptions): VersionSink;
}

export interface WholeUploadOptions extends UploadOptions {
  /** Returns the content's MD5 in hex, for the S3 headers. It is called in the caller's thread, after the last byte. */
  readonly md5Of?: (() => string) | undefined;
}

/** See `NamedFiles.upload`. */
export async function uploadFile(
  { chunking, budget, beginVersion }: UploadFileDeps,
  name: string,
  source: BlobSource,
  { md5Of, ...options }: WholeUploadOptions = {},
): Promise<StoredFile> {
  const { expectedSize, expectedSha256, signal } = options;
  checkFileName(name);
  checkContentType(options.contentType);
  const isInMemory = source instanceof Uint8Array;
  const sink = beginVersion(name, options);
  const wholeHash = expectedSha256 === undefined ? undefined : createHash('sha256');
  const expectedBytes = isInMemory ? source.length : expectedSize;
  const writer = new ChunkWriter({ sink, chunking, budget, expectedBytes, wholeHash });
  try {
    // A refusal should come before the client sends the bytes. If they are here already, the first write checks.
    const hasQuota = !isInMemory && (await sink.check(0));
    // A small quota should not wait for the first batch, so an unknown size is also checked whenever it has doubled.
    let checkedSize = hasQuota && expectedSize === undefined ? 0 : Infinity;
    let size = 0;
    for await (const piece of piecesOf(source, signal)) {
      size += piece.length;
      if (expectedSize !== undefined && size > expectedSize) throw wrongSize(expectedSize, size);
      if (size > 2 * checkedSize) {
        await writer.written();
        await sink.check(size);
        checkedSize = size;
      }
      await writer.take(piece);
    }
    if (expectedSize !== undefined && size < expectedSize) throw wrongSize(expectedSize, size);
    const last = await writer.finish();
    const sha256 = wholeHash?.digest('hex');
    if (sha256 !== expectedSha256)
      throw new CairnError('digest_mismatch', `expected a file with sha256:${expectedSha256}, got sha256:${sha256}`);
    throwIfCanceled(signal);
    return await sink.commit(last, { md5: md5Of?.() });
  } finally {
    await writer.close();
    await sink.close();
  }
}

function piecesOf(
  source: BlobSource,
  signal: AbortSignal | undefined,
): Iterable<Uint8Array> | AsyncIterable<Uint8Array> {
  if (source instanceof Uint8Array && source.length <= fileLimits.uploadSliceBytes) return [source];
  const pieces = source instanceof Uint8Array ? slicesOf(source) : source;
  return signal === undefined ? pieces : interruptible(pieces, signal);
}

/** Hashing a large array in one step would block the event loop. */
export async function* slicesOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += fileLimits.uploadSliceBytes) {
    if (at > 0) await nextTurn();
    yield bytes.subarray(at, at + fileLimits.uploadSliceBytes);
  }
}

function wrongSize(expected: number, size: number): CairnError {
  const came = size > expected ? 'more' : `only ${size}`;
  return new CairnError('invalid_argument', `expected a file of ${expected} bytes, but received ${came}`, {
    subject: { kind: 'parameter', id: 'file_size' },
  });
}

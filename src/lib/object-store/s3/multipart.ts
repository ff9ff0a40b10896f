// Multipart uploads of large objects. A failed upload is aborted immediately; `deleteUploads` finds those that a crash
// leaves.

import { bucketLimits } from '../../../base/limits/bucket.js';
import { escapeXml } from '../../../base/text/escape-xml.js';
import type { ReadableBody, S3Response } from './exchange.js';
import { isRefusal } from './refusal.js';
import { readXml, requireEtag, requireText } from './responses.js';
import type { S3Calls } from './s3-calls.js';
import type { UploadOptions } from './upload-options.js';
import { childrenNamed, textOf } from './xml.js';

/** S3's limit. */
const objectPartsCountMax = 10_000;
/** Concurrent part uploads per object. */
const objectPartsConcurrencyMax = 4;

export interface LargeObject extends UploadOptions {
  readonly name: string;
  readonly sizeBytes: number;
  bodyOf(start: number, end: number): ReadableBody;
}

export async function putInParts(calls: S3Calls, object: LargeObject, signal: AbortSignal | undefined): Promise<void> {
  const { name, sizeBytes } = object;
  const headers = { ...object.headers, ...(object.checksum === 'crc32' && { 'x-amz-checksum-algorithm': 'CRC32' }) };
  const begin = { method: 'POST', name, query: { uploads: '' }, headers } as const;
  const uploadId = await calls.call(begin, (response) => requireText(readXml(response), 'UploadId'), signal);
  try {
    const parts = await sendParts(calls, object, uploadId, signal);
    const body = [Buffer.from(`<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`)];
    const end = { method: 'POST', name, query: { uploadId }, body, storedBytes: sizeBytes } as const;
    await calls.call(end, (response) => requireText(readXml(response), 'ETag'), signal);
  } catch (error) {
    // An earlier attempt to complete the upload may have succeeded, with its response lost.
    if (isRefusal(error, 'NoSuchUpload') && (await hasSize(calls, name, sizeBytes))) return;
    // Not awaited. If the abort fails too, `deleteUploads` finds the upload later.
    deleteUpload(calls, name, uploadId).catch(() => {});
    throw error;
  }
}

/** Sends several parts concurrently and returns the `Part` element of each. The first failure cancels the others. */
async function sendParts(
  calls: S3Calls,
  { name, sizeBytes, bodyOf, checksum }: LargeObject,
  uploadId: string,
  signal: AbortSignal | undefined,
): Promise<string[]> {
  const partBytes = partSize(sizeBytes);
  const parts: string[] = new Array(Math.ceil(sizeBytes / partBytes)).fill('');
  const failed = new AbortController();
  const ending = signal === undefined ? failed.signal : AbortSignal.any([signal, failed.signal]);
  let next = 0;
  const sendSome = async () => {
    while (next < parts.length) {
      const part = next++;
      const start = part * partBytes;
      const end = Math.min(start + partBytes, sizeBytes);
      const query = { partNumber: String(part + 1), uploadId };
      const body = bodyOf(start, end);
      const request = { method: 'PUT', name, query, body, checksum, isPart: true } as const;
      parts[part] = await calls.call(
        request,
        (response, sent) => partElement(part + 1, requireEtag(response), sent['x-amz-checksum-crc32']),
        ending,
      );
    }
  };
  let failure: { readonly error: unknown } | undefined;
  const senders = Array.from({ length: objectPartsConcurrencyMax }, () =>
    sendSome().catch((error) => {
      failure ??= { error };
      failed.abort();
    }),
  );
  await Promise.all(senders);
  if (failure !== undefined) throw failure.error;
  return parts;
}

function partElement(number: number, etag: string, crc32: string | undefined): string {
  const checksum = crc32 === undefined ? '' : `<ChecksumCRC32>${crc32}</ChecksumCRC32>`;
  return `<Part><PartNumber>${number}</PartNumber><ETag>${escapeXml(etag)}</ETag>${checksum}</Part>`;
}

/** A whole number of MiB, large enough to stay within the limit on the number of parts. */
function partSize(sizeBytes: number): number {
  const mib = 1024 * 1024;
  return Math.max(bucketLimits.objectPartBytes, Math.ceil(sizeBytes / objectPartsCountMax / mib) * mib);
}

async function hasSize(calls: S3Calls, name: string, sizeBytes: number): Promise<boolean> {
  try {
    return await calls.call({ method: 'HEAD', name }, ({ headers }) => Number(headers['content-length']) === sizeBytes);
  } catch {
    return false;
  }
}

/** See `ObjectStore.deleteUnfinished`. */
export async function deleteUploads(
  calls: S3Calls,
  folder: string,
  prefix: string,
  isAbandoned: (name: string) => Promise<boolean>,
): Promise<void> {
  for (let query: Record<string, string> | undefined = { uploads: '', prefix: folder + prefix }; query;) {
    const page: UploadsPage = await calls.call({ method: 'GET', query }, readUploads);
    for (const { name, uploadId } of page.uploads) {
      // Some servers ignore the prefix.
      if (!name.startsWith(folder + prefix)) continue;
      const object = name.slice(folder.length);
      if (await isAbandoned(object)) await deleteUpload(calls, object, uploadId);
    }
    query = page.next && { ...query, ...page.next };
  }
}

interface UploadsPage {
  readonly uploads: readonly { readonly name: string; readonly uploadId: string }[];
  /** The extra query parameters for the next page; undefined after the last. */
  readonly next: Readonly<Record<string, string>> | undefined;
}

function readUploads(response: S3Response): UploadsPage {
  const page = readXml(response);
  return {
    uploads: childrenNamed(page, 'Upload').map((upload) => ({
      name: requireText(upload, 'Key'),
      uploadId: requireText(upload, 'UploadId'),
    })),
    next:
      textOf(page, 'IsTruncated') === 'true'
        ? {
            'key-marker': requireText(page, 'NextKeyMarker'),
            'upload-id-marker': requireText(page, 'NextUploadIdMarker'),
          }
        : undefined,
  };
}

async function deleteUpload(calls: S3Calls, name: string, uploadId: string): Promise<void> {
  try {
    await calls.call({ method: 'DELETE', name, query: { uploadId } }, () => {});
  } catch (error) {
    if (!isRefusal(error, 'NoSuchUpload')) throw error;
  }
}

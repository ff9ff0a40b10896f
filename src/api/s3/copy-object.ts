// CopyObject and UploadPartCopy. A copy of a file lists the stored chunks again. A file of a tree is a blob, so its bytes are cut.

import { createHash } from 'node:crypto';
import { inBatches } from '../../base/async/in-batches.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { ManifestReader } from '../../format/chunk/manifest-reader.js';
import { type FileInfo, manifestOfFile } from '../../names/file/file-info.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { UploadOptions } from '../../names/file/pending-version.js';
import { md5Header, withMd5 } from '../../names/file/s3-headers.js';
import type { MultipartUploads } from '../../names/file/session/multipart-uploads.js';
import { receiveNumberedPart } from '../../names/file/session/numbered-parts.js';
import { checkConditions } from '../http/conditions.js';
import type { Exchange } from '../http/exchange.js';
import { closeSource, streamParts } from '../http/open-content.js';
import type { HttpResponse } from '../http/response.js';
import { decodePart } from '../http/v1/api-route.js';
import { type Bucket, fileTag, type OpenObject } from './bucket.js';
import { asHttpRequest } from './get-object.js';
import { partOf, partTag } from './multipart-upload.js';
import { S3Error } from './s3-error.js';
import { resultResponse, slowResponse } from './slow-response.js';
import { attributesOf, authorizeKey, optionsOf, type WriteRequest, withMissingKey } from './write-request.js';
import { element, timeElement } from './xml.js';

export interface CopyDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly files: Pick<NamedFiles, 'upload' | 'addStored' | 'findByName'>;
  readonly sessions: { readonly multipart: Pick<MultipartUploads, 'beginPart'> };
  /** Throws `NoSuchBucket`. */
  bucketOf(name: string): Bucket;
}

interface Source extends OpenObject {
  /** Undefined in the bucket `trees`. */
  readonly file: FileInfo | undefined;
  readonly namesVersion: boolean;
}

export async function copyObject(deps: CopyDeps, request: WriteRequest): Promise<HttpResponse> {
  const { files } = deps;
  const { exchange, key, amz } = request;
  authorizeKey(exchange, 'write', key);
  const directive = amz.get('x-amz-metadata-directive') ?? 'COPY';
  if (directive !== 'COPY' && directive !== 'REPLACE')
    throw new CairnError('invalid_argument', 'x-amz-metadata-directive must be COPY or REPLACE');
  const replaced = directive === 'REPLACE' ? attributesOf(request) : undefined;
  const { bucket } = sourceNameOf(request);
  const copying = withSource(deps, request, async (source) => {
    const { file, content } = source;
    const isOwnVersion = file?.name === key;
    if (isOwnVersion && replaced === undefined && !source.namesVersion)
      throw new S3Error('InvalidRequest', 'a copy of an object to itself must replace its metadata, or name a version');
    const kept = file?.s3Headers ?? {};
    const { contentType, s3Headers } = replaced ?? { contentType: content.contentType, s3Headers: kept };
    const attributes = { contentType, s3Headers: withMd5(s3Headers, kept[md5Header]) };
    const options = { signal: exchange.signal, ...optionsOf(request, attributes) };
    const isRestored = isOwnVersion && source.namesVersion;
    const storing = file
      ? files.addStored(key, file.manifest, { isRestored, addsEqual: true, ...options })
      : uploadCopy(files, request, source, options);
    const stored = await withMissingKey(files, request, storing);
    const headers = {
      'x-amz-version-id': stored.version,
      ...(file && { 'x-amz-copy-source-version-id': file.version }),
    };
    return { content: resultOf(fileTag(stored), stored.modifiedAt), headers };
  });
  // A copy of a file moves no bytes, so its status can wait, and name any error.
  if (bucket === 'files') return resultResponse('CopyObjectResult', await copying);
  return slowResponse(exchange, 'CopyObjectResult', copying);
}

function uploadCopy(files: CopyDeps['files'], { exchange, key }: WriteRequest, source: Source, options: UploadOptions) {
  const md5 = createHash('md5');
  async function* hashed() {
    for await (const piece of bytesOf(exchange, source, wholeOf(source))) {
      md5.update(piece);
      yield piece;
    }
  }
  const md5Of = () => md5.digest('hex');
  return files.upload(key, hashed(), { expectedSize: source.content.size, md5Of, ...options });
}

export function uploadPartCopy(deps: CopyDeps, request: WriteRequest): Promise<HttpResponse> {
  const { exchange, amz } = request;
  const part = partOf(request);
  const copying = withSource(deps, request, async (source) => {
    const { file } = source;
    const range = rangeOf(amz.get('x-amz-copy-source-range'), source);
    const size = range.end - range.start;
    let skip: number | undefined;
    async function* chunksOf(info: FileInfo) {
      const chunks = new ManifestReader(deps.store, manifestOfFile(info)).chunksIn(range);
      for await (const batch of inBatches(chunks, protocolLimits.manifestRowsCountMax)) {
        throwIfCanceled(exchange.signal);
        skip ??= range.start - batch[0]!.offset;
        yield batch;
      }
    }
    const sink = await deps.sessions.multipart.beginPart({ size, ...part });
    const pieces = file ? chunksOf(file) : bytesOf(exchange, source, range);
    const tag = await receiveNumberedPart(exchange.memory.budget, sink, { size, pieces, details: () => ({ skip }) });
    const headers = file ? { 'x-amz-copy-source-version-id': file.version } : {};
    return { content: resultOf(partTag(tag), exchange.clock.now()), headers };
  });
  return slowResponse(exchange, 'CopyPartResult', copying);
}

/** Opens the source as a GetObject of the caller would, checks its conditions, and holds a file against GC meanwhile. */
async function withSource<T>(
  { bucketOf }: CopyDeps,
  request: WriteRequest,
  use: (source: Source) => Promise<T>,
): Promise<T> {
  const { exchange, amz } = request;
  const { bucket, key, versionId } = sourceNameOf(request);
  const { principal, account, signal, clock } = exchange;
  const query = new URLSearchParams(versionId === undefined ? {} : { versionId });
  const admitted = exchange.admitted.bind(exchange);
  const read = { principal, account, admitted, signal, clock, query, method: 'GET', header: () => undefined };
  const opened = await bucketOf(bucket).open(read, key);
  const { source, content } = opened;
  const file = source !== undefined && 'info' in source ? source : undefined;
  const release = file?.hold();
  try {
    const conditions = asHttpRequest((name) => amz.get(`x-amz-copy-source-${name}`), content);
    if (checkConditions(conditions, content.tag, content.modifiedAt) !== 'met')
      throw new CairnError('failed_precondition', `the source fails its condition: its ETag is ${content.tag}`);
    return await use({ file: file?.info, namesVersion: (versionId ?? 'null') !== 'null', ...opened });
  } finally {
    release?.();
    await closeSource(source);
  }
}

function sourceNameOf({ amz }: WriteRequest) {
  const [, path = '', versionId] = /^\/?(.*?)(?:\?versionId=([^?]*))?$/s.exec(amz.get('x-amz-copy-source')!)!;
  const [, bucket, key] = /^([^/]+)\/(.+)$/s.exec(decodePart(Buffer.from(path, 'latin1').toString())) ?? [];
  if (key === undefined) throw new CairnError('invalid_argument', 'x-amz-copy-source must have the form BUCKET/KEY');
  return { bucket: bucket!, key, versionId };
}

function wholeOf({ content }: Source): ByteRange {
  return { start: 0, end: content.size };
}

function rangeOf(header: string | undefined, source: Source): ByteRange {
  if (header === undefined) return wholeOf(source);
  const [, first, last] = /^bytes=(\d{1,15})-(\d{1,15})$/.exec(header) ?? [];
  const [range, { size }] = [{ start: Number(first), end: Number(last) + 1 }, source.content];
  if (range.start < range.end && range.end <= size) return range;
  const message = `x-amz-copy-source-range must be bytes=FIRST-LAST, within the source of ${size} bytes`;
  throw new CairnError('invalid_argument', message);
}

async function* bytesOf(exchange: Exchange, { source }: Source, range: ByteRange): AsyncGenerator<Uint8Array> {
  if (range.start === range.end) return;
  const body = streamParts(exchange, source!, [range]);
  try {
    for (let piece = await body.next(); piece !== undefined; piece = await body.next()) {
      throwIfCanceled(exchange.signal);
      yield piece;
    }
  } finally {
    await body.close();
  }
}

function resultOf(tag: string, time: number): string {
  return timeElement('LastModified', time) + element('ETag', tag);
}

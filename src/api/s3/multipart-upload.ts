// The calls of a multipart upload, which is an upload session that takes numbered parts.

import { hash } from 'node:crypto';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { errorCode } from '../../base/errors.js';
import { mib } from '../../base/units.js';
import { childrenNamed, textOf, type XmlElement } from '../../lib/object-store/s3/xml.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { MultipartUploads, PartsChoice } from '../../names/file/session/multipart-uploads.js';
import { type NewPart, receiveNumberedPart, tagOfPart } from '../../names/file/session/numbered-parts.js';
import type { UploadSessions } from '../../names/file/session/upload-sessions.js';
import { noSuchUpload } from '../../names/file/session/upload-writer.js';
import type { PartRow } from '../../names/file/upload-rows.js';
import { sessionRights, visibleUpload } from '../auth/upload-access.js';
import type { HttpResponse } from '../http/response.js';
import { sessionOptions } from '../http/v1/upload-options.js';
import { whenFile } from '../http/v1/when-file.js';
import { objectTag } from './bucket.js';
import { type Checksums, checksumOf, checksumsIn, knownAlgorithm, wrongChecksum } from './checksums.js';
import { combineCrcs, isCrc } from './combine-crcs.js';
import { checksumHeaders, openPayload, readDocument } from './payload.js';
import { partNumberOf, partsCountMax } from './query.js';
import { S3Error } from './s3-error.js';
import { encodeKey } from './signature.js';
import { slowResponse } from './slow-response.js';
import { attributesOf, authorizeKey, conditionsOf, type WriteRequest, withMissingKey } from './write-request.js';
import { element, xmlResponse } from './xml.js';

/** Amazon's limit. Only the last part may be smaller. */
const partBytesMin = 5 * mib;

export interface MultipartDeps {
  readonly files: Pick<NamedFiles, 'findByName'>;
  readonly sessions: Pick<UploadSessions, 'create' | 'multipart'>;
}

/** A part as a completion lists it. */
interface ListedPart {
  readonly number: number;
  readonly tag: string;
  readonly checksums: Checksums;
}

type ReadPart = Parameters<PartsChoice['select']>[1];

export async function createUpload({ sessions }: MultipartDeps, request: WriteRequest): Promise<HttpResponse> {
  const { exchange, key, amz } = request;
  authorizeKey(exchange, 'write', key);
  const algorithm = amz.get('x-amz-checksum-algorithm');
  if (algorithm) knownAlgorithm(algorithm);
  const options = sessionOptions(exchange, { ifExists: 'version', ...attributesOf(request) });
  const rights = sessionRights(exchange.principal);
  const { uploadId } = await sessions.create(key, 0, { inParts: true, rights, ...options });
  return xmlResponse('InitiateMultipartUploadResult', placeOf(key) + element('UploadId', uploadId));
}

export async function uploadPart(
  uploads: Pick<MultipartUploads, 'beginPart'>,
  request: WriteRequest,
): Promise<HttpResponse> {
  const part = partOf(request);
  const payload = openPayload(request);
  const { size, pieces, checksums } = payload;
  const sink = await uploads.beginPart({ size, ...part });
  const details = () => ({ checksums });
  const tag = await receiveNumberedPart(request.exchange.memory.budget, sink, { size, pieces, details });
  return { status: 200, headers: { etag: partTag(tag), ...checksumHeaders(payload) } };
}

/** Authorizes the upload of a part. */
export function partOf({ exchange, key }: WriteRequest): Omit<NewPart, 'size'> {
  authorizeKey(exchange, 'write', key);
  const number = partNumberOf(exchange.query.get('partNumber') ?? '');
  return { uploadId: exchange.query.get('uploadId')!, name: key, number };
}

/** See `objectTag` for the dash. */
export function partTag(tag: string): string {
  return `"${tag}-1"`;
}

export async function abortUpload({ sessions }: MultipartDeps, { exchange, key }: WriteRequest): Promise<HttpResponse> {
  authorizeKey(exchange, 'write', key);
  await sessions.multipart.abort(exchange.query.get('uploadId')!, key);
  return { status: 204, headers: {} };
}

export async function completeUpload({ files, sessions }: MultipartDeps, request: WriteRequest): Promise<HttpResponse> {
  const { exchange, key, amz } = request;
  authorizeKey(exchange, 'write', key);
  // In this call, the checksums in the headers are those of the object.
  const [checksums, when] = [checksumsIn(amz), whenFile(conditionsOf(exchange))];
  const shape = { root: 'CompleteMultipartUpload', entriesCountMax: partsCountMax };
  const listed = listedParts(await readDocument(request, shape, {}));
  const statedSize = amz.get('x-amz-mp-object-size');
  const choice: PartsChoice = {
    name: key,
    id: hash('sha256', JSON.stringify([key, listed, checksums, statedSize])),
    async select(stored, read) {
      // A retry may have waited for an earlier attempt.
      throwIfCanceled(exchange.signal);
      const parts = await chooseParts(listed, stored, read);
      const size = parts.reduce((sum, part) => sum + part.size, 0);
      if (statedSize !== undefined && statedSize !== `${size}`)
        throw new S3Error('InvalidRequest', `x-amz-mp-object-size is ${statedSize}, but the parts have ${size} bytes`);
      for (const [algorithm, stated] of Object.entries(checksums))
        await verifyObject(algorithm, stated, amz.get('x-amz-checksum-type'), parts, read);
      return parts;
    },
  };
  const uploadId = exchange.query.get('uploadId')!;
  // A retry may find that the file has been deleted since.
  const completing = sessions.multipart
    .complete(uploadId, choice, when)
    .then((file) => visibleUpload(exchange.principal, file, {}))
    .catch((error: unknown) => Promise.reject(errorCode(error) === 'not_found' ? noSuchUpload(uploadId) : error));
  const result = withMissingKey(files, request, completing).then(({ manifest, version }) => ({
    content: element('Location', `/files/${encodeKey(key)}`) + placeOf(key) + element('ETag', objectTag(manifest)),
    headers: { 'x-amz-version-id': version },
  }));
  return slowResponse(exchange, 'CompleteMultipartUploadResult', result);
}

export function placeOf(key: string): string {
  return element('Bucket', 'files') + element('Key', key);
}

function listedParts(document: XmlElement): ListedPart[] {
  const parts = childrenNamed(document, 'Part').map((part) => {
    const [number, tag] = [textOf(part, 'PartNumber'), textOf(part, 'ETag')];
    if (number === undefined || tag === undefined)
      throw new S3Error('MalformedXML', 'each Part needs a PartNumber and an ETag');
    const stated = part.children.filter(({ name, text }) => name.startsWith('Checksum') && text.trim() !== '');
    const checksums = stated.map(({ name, text }) => [knownAlgorithm(name.slice('Checksum'.length)), text.trim()]);
    return {
      number: partNumberOf(number.trim()),
      tag: tag.trim().replaceAll('"', ''),
      checksums: Object.fromEntries(checksums),
    };
  });
  if (parts.length === 0) throw new S3Error('MalformedXML', 'the completion must list at least one Part');
  if (parts.some(({ number }, index) => index > 0 && number <= parts[index - 1]!.number))
    throw new S3Error('InvalidPartOrder', 'the parts must be listed in ascending order of their numbers');
  return parts;
}

async function chooseParts(
  listed: readonly ListedPart[],
  stored: readonly PartRow[],
  read: ReadPart,
): Promise<PartRow[]> {
  const byNumber = new Map(stored.map((part) => [part.number, part]));
  const parts: PartRow[] = [];
  for (const { number, tag, checksums } of listed) {
    const part = byNumber.get(number);
    if (part === undefined || partTag(tagOfPart(part)) !== `"${tag}"`)
      throw new S3Error('InvalidPart', `the upload has no part ${number} with that ETag`);
    for (const [algorithm, stated] of Object.entries(checksums)) {
      if ((await partChecksum(algorithm, part, read)) !== stated)
        throw new S3Error('InvalidPart', `part ${number} does not have the ${algorithm} ${JSON.stringify(stated)}`);
    }
    parts.push(part);
  }
  const small = parts.slice(0, -1).find(({ size }) => size < partBytesMin);
  if (small === undefined) return parts;
  const message = `part ${small.number} has ${small.size} bytes, but each part except the last needs ${partBytesMin}`;
  throw new S3Error('EntityTooSmall', message);
}

function partChecksum(algorithm: string, part: PartRow, read: ReadPart): string | Promise<string> {
  return part.checksums?.[algorithm] ?? checksumOf(algorithm, read(part));
}

/** An object's checksum is that of its bytes, or that of its parts' checksums. A writer need not say which it means. */
async function verifyObject(
  algorithm: string,
  stated: string,
  type: string | undefined,
  parts: readonly PartRow[],
  read: ReadPart,
): Promise<void> {
  const ofParts: { checksum: Buffer; size: number }[] = [];
  for (const part of type !== 'FULL_OBJECT' || isCrc(algorithm) ? parts : [])
    ofParts.push({ checksum: Buffer.from(await partChecksum(algorithm, part, read), 'base64'), size: part.size });
  if (type !== 'FULL_OBJECT') {
    const composite = await checksumOf(
      algorithm,
      ofParts.map(({ checksum }) => checksum),
    );
    if (stated === composite || stated === `${composite}-${parts.length}`) return;
    if (type === 'COMPOSITE' || stated.includes('-'))
      throw wrongChecksum(algorithm, stated, `${composite}-${parts.length}`);
  }
  async function* bytes() {
    for (const part of parts) yield* read(part);
  }
  const whole = isCrc(algorithm)
    ? combineCrcs(algorithm, ofParts).toString('base64')
    : await checksumOf(algorithm, bytes());
  // The caller may not have sent the parts, so it must not learn their digest.
  if (whole !== stated) throw wrongChecksum(algorithm, stated, 'another');
}

// Hand-written codecs for the messages of a sync and a download (see proto/). The generated code is several times slower
// for thousands of small items, and takes longer to load than an RPC takes to run. Each request is one contiguous
// envelope.

import { type BlobHash, type Digest, hashLength, toDigest, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import {
  digestLength,
  EnvelopeWriter,
  envelopeHeadBytes,
  fieldLength,
  numberLength,
  tags,
  withFlag2,
} from '../../base/network/envelope.js';
import { encodeEnvelope, FieldReader } from '../../base/network/protobuf.js';
import type { ByteRange } from '../../base/range.js';

/** `NegotiateBlobsRequest`. */
export function encodeDigests(digests: readonly Digest[]): Uint8Array {
  let length = 0;
  for (const digest of digests) length += fieldLength(digestLength(digest));
  const writer = new EnvelopeWriter(length);
  for (const digest of digests) writer.digest(digest);
  return writer.finish();
}

/** Encodes a message with a single bytes field, by default field 1. */
export function encodeBytes(bytes: Uint8Array, tag: number = tags.bytes1): Uint8Array {
  const writer = new EnvelopeWriter(fieldLength(bytes.length));
  writer.tag(tag, bytes.length);
  writer.bytes(bytes);
  return writer.finish();
}

interface UploadFields {
  readonly asParts?: boolean | undefined;
  readonly copiesMin?: number | undefined;
  readonly isResumable?: boolean | undefined;
  readonly start?: number | undefined;
}

/** `GetUploadOffsetRequest`. Its response is encoded like that of an upload. */
export function encodeOffsetRequest(digest: Digest, { asParts, copiesMin }: UploadFields): Uint8Array {
  const request = encodeDigests([digest]);
  return withCopiesMin(asParts ? withFlag2(request) : request, copiesMin);
}

/** `UploadPartRequest` for a standalone blob. */
export function encodePart(
  digest: Digest,
  copiesMin: number | undefined,
  offset: number,
  data: Uint8Array,
): Uint8Array {
  const writer = new EnvelopeWriter(fieldLength(digestLength(digest)) + extraBytesMax + fieldLength(data.length));
  writer.digest(digest);
  if (copiesMin) writer.tag(tags.number3, copiesMin);
  writer.tag(tags.number4, offset);
  writer.tag(tags.bytes5, data.length);
  writer.bytes(data);
  return writer.finish();
}

/** The first `UploadRequest`, which identifies the blob and carries the write options. */
export function encodeUpload(digest: Digest, { asParts, copiesMin = 0, isResumable, start }: UploadFields): Uint8Array {
  const envelope = encodeResource(digest, start === undefined ? undefined : { start, end: digest.size });
  if (!asParts && copiesMin === 0 && !isResumable) return envelope;
  const writer = new EnvelopeWriter(envelope.length + extraBytesMax);
  writer.bytes(envelope.subarray(envelopeHeadBytes));
  if (asParts) writer.bytes(asPartField);
  if (copiesMin > 0) {
    // Field numbers from 16 have two-byte tags. This is field 101.
    writer.bytes(Uint8Array.of(0xa8));
    writer.tag(0x06, copiesMin);
  }
  if (isResumable) writer.bytes(resumableField);
  return writer.finish();
}

/** The most bytes that a request's options add to a message. */
const extraBytesMax = 16;

/** Adds `copies_min` to an encoded `FindMissingRequest` or `BatchWriteRequest`. */
export function withCopiesMin(envelope: Uint8Array, copiesMin: number | undefined): Uint8Array {
  if (!copiesMin) return envelope;
  const writer = new EnvelopeWriter(envelope.length + extraBytesMax);
  writer.bytes(envelope.subarray(envelopeHeadBytes));
  writer.tag(tags.number3, copiesMin);
  return writer.finish();
}

/** Fields 100 and 102 with the value true. */
const asPartField = Uint8Array.of(0xa0, 0x06, 1);
const resumableField = Uint8Array.of(0xb0, 0x06, 1);

/** `DownloadRequest` for a blob or a range of it. */
export function encodeResource(digest: Digest, range?: ByteRange): Uint8Array {
  const rangeBytes = range === undefined ? 0 : numberLength(range.start) + numberLength(range.end - range.start);
  const length = fieldLength(digestLength(digest)) + (range === undefined ? 0 : fieldLength(rangeBytes));
  const writer = new EnvelopeWriter(fieldLength(length));
  writer.tag(tags.bytes1, length);
  writer.digest(digest);
  if (range !== undefined) {
    writer.tag(tags.bytes2, rangeBytes);
    writer.tag(tags.number1, range.start);
    writer.tag(tags.number2, range.end - range.start);
  }
  return writer.finish();
}

/** `ReadSliceRequest`. */
export function encodeSliceRequest(hash: BlobHash, { start, end }: ByteRange): Uint8Array {
  return encodeEnvelope([hash, start, end - start]);
}

/** The flags of `StatRequest`, in the order of their field numbers, which start at 3. */
const statFlags = [
  'withoutParts',
  'asParts',
  'reliedOn',
  'withoutChunks',
  'asUse',
  'asReader',
  'precedesWrite',
  'verifies',
] as const;

type StatFlags = { readonly [Flag in (typeof statFlags)[number]]?: boolean | undefined };

/** `StatRequest`. */
export function encodeStat(hashes: readonly BlobHash[], flags: StatFlags, withLocalPath: boolean): Uint8Array {
  const writer = new EnvelopeWriter(hashes.length * fieldLength(hashLength) + extraBytesMax);
  for (const hash of hashes) {
    writer.tag(tags.bytes1, hashLength);
    writer.bytes(hash);
  }
  if (withLocalPath) writer.tag(tags.number2, 1);
  for (const [index, flag] of statFlags.entries()) if (flags[flag]) writer.tag(tags.number3 + 8 * index, 1);
  return writer.finish();
}

/** `UploadRequest` with the next bytes. */
export function encodeChunk(bytes: Uint8Array): Uint8Array {
  return encodeBytes(bytes, tags.bytes2);
}

/** Returns the data of a `DownloadResponse` or `ReadSliceResponse`, as a view into the message. */
export function decodeData(message: Uint8Array): Uint8Array {
  const reader = readFields(message);
  while (reader.next()) if (reader.field === 1) return reader.bytes();
  return new Uint8Array(0);
}

/** `UploadPartResponse`. */
export function decodePart(message: Uint8Array): { offset: number; existed: boolean } {
  const response = { offset: 0, existed: false };
  for (const reader = readFields(message); reader.next();) {
    if (reader.field === 1) response.offset = reader.number;
    else if (reader.field === 2) response.existed = reader.number !== 0;
  }
  return response;
}

/** `UploadResponse`. */
export function decodeCommittedSize(message: Uint8Array): number {
  const reader = readFields(message);
  while (reader.next()) if (reader.field === 1) return reader.number;
  return 0;
}

/** `NegotiateBlobsResponse`. The hashes are copies. */
export function decodeDigests(message: Uint8Array): Digest[] {
  const digests: Digest[] = [];
  const reader = readFields(message);
  while (reader.next()) if (reader.field === 1) digests.push(decodeDigest(reader.bytes()));
  return digests;
}

export interface BatchItemResult {
  readonly existed: boolean;
  /** A gRPC status; 0 is success. */
  readonly code: number;
  readonly message: string;
}

/** `BatchWriteResponse`. */
export function decodeBatchResults(message: Uint8Array): BatchItemResult[] {
  const results: BatchItemResult[] = [];
  const reader = readFields(message);
  while (reader.next()) if (reader.field === 1) results.push(decodeBatchResult(reader.bytes()));
  return results;
}

/** `BatchReadResponse`. The data are views into the message. */
export function decodeBatchItems(response: Uint8Array): { data: Uint8Array; code: number; message: string }[] {
  const items: ReturnType<typeof decodeBatchItems> = [];
  const reader = readFields(response);
  while (reader.next()) {
    if (reader.field !== 1) continue;
    const item = { data: response.subarray(0, 0), code: 0, message: '' };
    const fields = reader.message();
    while (fields.next()) {
      if (fields.field === 2) item.data = fields.bytes();
      else if (fields.field === 3) readStatus(fields.bytes(), item);
    }
    items.push(item);
  }
  return items;
}

interface StatItem {
  readonly size: number;
  readonly localPath: string | undefined;
  readonly checkedSince: number | undefined;
  readonly isUnleased?: true;
}

/** `StatResponse`. An item is undefined if its blob does not exist. */
export function decodeStats(message: Uint8Array): (StatItem | undefined)[] {
  const items: (StatItem | undefined)[] = [];
  const reader = readFields(message);
  while (reader.next()) if (reader.field === 1) items.push(decodeStat(reader.bytes()));
  return items;
}

/** `CheckTreeResponse`. */
export function decodeTreeCheck(message: Uint8Array): { complete: boolean; missing: Digest[] } {
  const check = { complete: false, missing: [] as Digest[] };
  const reader = readFields(message);
  while (reader.next()) {
    if (reader.field === 1) check.complete = reader.number !== 0;
    else if (reader.field === 2) check.missing.push(decodeDigest(reader.bytes()));
  }
  return check;
}

/** `TransportDetails`, without the address. */
export function decodeTransportDetails(message: Uint8Array): { authToken: string; recommendedConcurrency: number } {
  const details = { authToken: '', recommendedConcurrency: 0 };
  const reader = readFields(message);
  while (reader.next()) {
    if (reader.field === 2) details.authToken = new TextDecoder().decode(reader.bytes());
    else if (reader.field === 3) details.recommendedConcurrency = reader.number;
  }
  return details;
}

function decodeBatchResult(item: Uint8Array): BatchItemResult {
  const result = { existed: false, code: 0, message: '' };
  const reader = readFields(item);
  while (reader.next()) {
    if (reader.field === 3) result.existed = reader.number !== 0;
    else if (reader.field === 2) readStatus(reader.bytes(), result);
  }
  return result;
}

/** `ItemStatus`. */
function readStatus(status: Uint8Array, into: { code: number; message: string }): void {
  const reader = readFields(status);
  while (reader.next()) {
    if (reader.field === 1) into.code = reader.number;
    else if (reader.field === 2) into.message = new TextDecoder().decode(reader.bytes());
  }
}

function decodeStat(item: Uint8Array): StatItem | undefined {
  let size: number | undefined;
  let localPath: string | undefined;
  let checkedSince: number | undefined;
  let isUnleased = false;
  const reader = readFields(item);
  while (reader.next()) {
    if (reader.field === 2) size = reader.number;
    else if (reader.field === 3) localPath = new TextDecoder().decode(reader.bytes());
    else if (reader.field === 4) checkedSince = reader.number;
    else if (reader.field === 5) isUnleased = reader.number !== 0;
  }
  return size === undefined ? undefined : { size, localPath, checkedSince, ...(isUnleased && { isUnleased }) };
}

function decodeDigest(bytes: Uint8Array): Digest {
  let size = 0;
  let hash = new Uint8Array(0);
  const reader = readFields(bytes);
  while (reader.next()) {
    if (reader.field === 1) size = reader.number;
    else if (reader.field === 2) hash = new Uint8Array(reader.bytes());
  }
  return toDigest(toHash(hash), size);
}

/** The reader throws `internal` if the server's message is truncated or malformed. */
export function readFields(message: Uint8Array): FieldReader {
  return new FieldReader(message, malformed);
}

function malformed(): CairnError {
  return new CairnError('internal', 'the server sent a malformed message');
}

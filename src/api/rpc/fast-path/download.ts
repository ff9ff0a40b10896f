// Transport.Download and BlobService.ReadSlice on the fast path. Each block is read and verified while the previous one
// is sent. A message is a hand-written head followed by a view of the block; only small blobs are copied. The handle is
// closed before the response ends, and immediately on abort, even if the client is not reading.

import { concatBytes, joinInto } from '../../../base/bytes.js';
import type { Digest } from '../../../base/digest.js';
import { callLimits } from '../../../base/limits/call.js';
import { memoryLimits } from '../../../base/limits/memory.js';
import { compressedFlag, envelopeHeadBytes, writeEnvelopeHead } from '../../../base/network/envelope.js';
import { scratchBytes } from '../../../base/node/buffer-pair.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle, BlobStore } from '../../../base/store/blob-store.js';
import { ReadSliceRequestSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { type DownloadRequest, DownloadRequestSchema } from '../../../gen/zako/v1/transport/transport_pb.js';
import { rawFrame } from '../../../lib/zstd/zstd.js';
import { authorizeBlobs } from '../../auth/public-blobs.js';
import { ReadAhead } from '../../flow/read-ahead.js';
import { blobBlocks } from '../blobs/blob-blocks.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { type OpenedRange, openRange, requestedRangeOf } from '../blobs/download.js';
import { openSlice } from '../blobs/read-slice.js';
import type { MessageCost } from '../call/message-limits.js';
import { readInto } from '../call/read-into.js';
import type { FastPathCall } from './call.js';
import { DigestList } from './digest-list.js';
import { messageReader, type RequestMessages } from './request-messages.js';

/** DownloadResponse.data: field 1, length-delimited. */
const dataTag = 0x0a;
/** The envelope head, a tag and a four-byte length. */
const messageHeadBytesMax = envelopeHeadBytes + 5;
/** DownloadRequest.metadata. */
const metadataTag = 0x0a;

const readRequest = messageReader(DownloadRequestSchema);

export async function serveDownload(
  deps: Pick<BlobDeps, 'store' | 'arePublic'>,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const request = await messages.only('server-streaming', parseRequest);
  const requested = 'hash' in request ? { digest: request } : requestedRangeOf(request);
  if (call.principal.isPublicOnly) await authorizeBlobs(deps, call.principal, [requested.digest.hash]);
  const whole = 'hash' in request ? respondSynchronously(deps.store, call, request) : undefined;
  return whole ?? sendRange(call, await openRange(deps.store, requested));
}

/** Returns the whole response if the store can read the blob synchronously. */
export function respondSynchronously(
  store: Pick<BlobStore, 'readNow'>,
  call: FastPathCall,
  { hash, size }: Digest,
  tag = dataTag,
): Uint8Array[] | undefined {
  if (size === 0 || size > callLimits.fastPathCopiedBytesMax) return undefined;
  const envelope = call.buffers.take(messageHeadBytesMax + size);
  const start = writeHead(envelope, size, tag);
  // A blob of another size does not match the digest.
  return store.readNow?.(hash, envelope.subarray(start)) === size ? [envelope.subarray(0, start + size)] : undefined;
}

/** Sends a range of a blob, and returns the last pieces for the caller to send. `tag` is the tag of the data field. */
export async function sendRange(
  call: FastPathCall,
  { handle, range }: OpenedRange,
  tag = dataTag,
): Promise<readonly Uint8Array[]> {
  const bytes = range.end - range.start;
  // On a fast link, the frames of a small blob would save less than the client needs to load its decoder.
  const takesFrames =
    call.compression === 'all' || (call.compression === 'stored' && bytes > memoryLimits.firstReadBytes);
  if (takesFrames && handle.readCompressed !== undefined) return sendStoredFrames(call, handle, range, tag);
  if (bytes === 0 || bytes > memoryLimits.firstReadBytes) return sendBlob(call, handle, range, tag);
  // A small blob needs neither read-ahead nor backpressure.
  try {
    const pieces =
      bytes > callLimits.fastPathCopiedBytesMax
        ? messagesOf(await handle.read(range, call.buffers.take(scratchBytes(range, handle.digest.size))), tag)
        : await oneEnvelope(call, handle, range, tag);
    call.throwIfAborted();
    return pieces;
  } finally {
    await handle.close();
  }
}

/** Puts the head and the data in one buffer: copying costs less than sending two pieces. */
async function oneEnvelope(
  call: FastPathCall,
  handle: BlobHandle,
  range: ByteRange,
  tag: number,
): Promise<Uint8Array[]> {
  const bytes = range.end - range.start;
  const envelope = call.buffers.take(messageHeadBytesMax + bytes);
  const start = writeHead(envelope, bytes, tag);
  await readInto(envelope.subarray(start, start + bytes), handle, range);
  return [envelope.subarray(0, start + bytes)];
}

/** Only decodes. Validation happens later, once it is certain that no second message follows. */
function parseRequest(message: Uint8Array, cost: MessageCost): Digest | DownloadRequest {
  return wholeBlob(message) ?? readRequest(message, cost);
}

/**
 * Parses the common request, for a whole blob; undefined for any other. The digest is field 1 of field 1, so it parses
 * as a list of one digest.
 */
function wholeBlob(message: Uint8Array): Digest | undefined {
  if (message[0] !== metadataTag || message[1] !== message.length - 2) return undefined;
  const list = DigestList.parse(message.subarray(2));
  return list?.count === 1 ? list.at(0) : undefined;
}

async function sendBlob(
  call: FastPathCall,
  handle: BlobHandle,
  range: ByteRange,
  tag: number,
): Promise<readonly Uint8Array[]> {
  const blocks = new ReadAhead(handle, [range], call, { buffers: call.buffers, ...call.memory });
  try {
    let position = range.start;
    for (let block = await blocks.next(); block !== undefined; block = await blocks.next()) {
      call.throwIfAborted();
      position += block.length;
      if (position === range.end) return messagesOf(block, tag);
      await call.send(messagesOf(block, tag));
      call.throwIfAborted();
    }
    call.throwIfAborted();
    return [];
  } finally {
    await blocks.settle();
    await handle.close();
  }
}

/** Sends each piece as one compressed message: a raw frame with the head of the data field, then the stored frames. */
async function sendStoredFrames(
  call: FastPathCall,
  handle: BlobHandle,
  range: ByteRange,
  tag: number,
): Promise<readonly Uint8Array[]> {
  const read = async (piece: ByteRange, scratch?: Uint8Array) => {
    const head = messageHead(piece.end - piece.start, tag);
    const start = concatBytes([head.subarray(0, envelopeHeadBytes), rawFrame(head.subarray(envelopeHeadBytes))]);
    // If the frames are in `scratch`, they are at their place in the envelope.
    const frames = await handle.readCompressed!(piece, scratch?.subarray(start.length));
    const envelope = joinInto(scratch, [start, frames]);
    writeEnvelopeHead(envelope, envelope.length - envelopeHeadBytes, compressedFlag);
    return envelope;
  };
  const envelopes = { digest: handle.digest, willRead: handle.willRead, read, close: () => handle.close() };
  const memory = { buffers: call.buffers, ...call.memory };
  for await (const envelope of blobBlocks(envelopes, range, call.signal, memory)) await call.send([envelope]);
  call.throwIfAborted();
  return [];
}

/** Splits a block into messages with a single data field. */
export function messagesOf(block: Uint8Array, tag = dataTag): Uint8Array[] {
  const pieces: Uint8Array[] = [];
  for (let start = 0; start < block.length; start += callLimits.downloadMessageBytesMax) {
    const data = block.subarray(start, start + callLimits.downloadMessageBytesMax);
    pieces.push(messageHead(data.length, tag), data);
  }
  return pieces;
}

/** The envelope head and field head for this much data. */
export function messageHead(dataBytes: number, tag = dataTag): Uint8Array {
  const head = new Uint8Array(messageHeadBytesMax);
  // A view would move the array out of V8's heap, which costs more than a copy.
  return head.slice(0, writeHead(head, dataBytes, tag));
}

/** Writes both heads to the start of `target`, and returns the offset of the data. */
function writeHead(target: Uint8Array, dataBytes: number, tag: number): number {
  let at = envelopeHeadBytes;
  target[at++] = tag;
  for (let rest = dataBytes; ; rest >>>= 7) {
    target[at++] = rest < 0x80 ? rest : (rest & 0x7f) | 0x80;
    if (rest < 0x80) break;
  }
  writeEnvelopeHead(target, at - envelopeHeadBytes + dataBytes);
  return at;
}

const readSliceRequest = messageReader(ReadSliceRequestSchema);

export async function serveReadSlice(
  deps: BlobDeps,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const request = await messages.only('server-streaming', readSliceRequest);
  const pieces = await openSlice({ ...deps, buffers: call.buffers }, request, call);
  try {
    for (let piece = await pieces.next(); piece !== undefined; piece = await pieces.next()) {
      call.throwIfAborted();
      await call.send(messagesOf(piece));
    }
    call.throwIfAborted();
    return [];
  } finally {
    await pieces.close();
  }
}

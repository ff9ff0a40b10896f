// The blob transport over `fetch`. Small requests and the parts of large uploads are unary Connect calls. Other content uses
// plain HTTP, which browsers can stream without buffering.

import { concatBytes } from '../../base/bytes.js';
import { type Clock, systemClock } from '../../base/clock.js';
import { type Digest, formatHash, hashHex } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { envelopeHeadBytes } from '../../base/network/envelope.js';
import { batchWrite } from '../blobs/batch.js';
import { asCollectable, packBlobs } from '../blobs/blob-pack.js';
import { allIfDenied, negotiate } from '../blobs/negotiate.js';
import { refuseForeignContent } from '../files/checked-download.js';
import { classifyResponse, extractRange, rangeHeader } from '../files/requested-range.js';
import type { StreamCalls } from '../grpc/connect-transport.js';
import type { BlobConnection, Call } from '../transport/blob-connection.js';
import { foreignResponse } from '../transport/connection-failure.js';
import { traitsOf } from '../transport/methods.js';
import type { FetchCaller, FetchResponse } from './fetch-caller.js';
import { openStream } from './fetch-stream.js';
import { firstPartBytes, uploadParts } from './upload-parts.js';

const messageType = 'application/proto';
const sliceType = 'application/vnd.cairn.slice';

export function fetchConnection(caller: FetchCaller, clock: Clock = systemClock): BlobConnection & StreamCalls {
  const call: Call = async (method, envelope, signal) => {
    const { status, headers, address, body } = await caller.call({
      method: 'POST',
      path: method,
      headers: { 'content-type': messageType, 'connect-protocol-version': '1' },
      body: envelope.subarray(envelopeHeadBytes),
      isIdempotent: traitsOf(method).retry,
      signal,
    });
    const message = concatBytes(await allOf(body));
    if (headers.get('content-type') === messageType) return message;
    throw new CairnError('unavailable', foreignResponse(status, address));
  };

  return {
    url: caller.url,
    call,
    open: (streamed) => openStream(caller, streamed),
    async upload(digest, source, { signal, onSent, copiesMin, asParts }) {
      if (asParts && source instanceof Uint8Array && source.length <= clientLimits.batchWriteBytesMax) {
        // Plain HTTP can store only standalone blobs.
        const pack = asCollectable(packBlobs([{ digest, bytes: source }]));
        const [outcome] = await batchWrite(call, pack, { signal, copiesMin });
        if (outcome instanceof CairnError) throw outcome;
        onSent?.(digest.size);
        return outcome!;
      }
      // `fetch` sees the response only after sending the whole body, so check first whether the blob exists.
      if ((await negotiate(call, [digest], { signal, copiesMin }).catch(allIfDenied([digest]))).length === 0)
        return true;
      const isRereadable = source instanceof Uint8Array || source instanceof Blob;
      const body = isRereadable ? source : new Blob(await allOf(source));
      let reportedBytes = 0;
      const onOffset = (offset: number) => {
        if (offset > reportedBytes) onSent?.(offset - reportedBytes);
        reportedBytes = Math.max(reportedBytes, offset);
      };
      const isLarge = digest.size > firstPartBytes;
      const existed = isLarge
        ? await uploadParts({ call, clock }, digest, body, { signal, copiesMin, onOffset })
        : undefined;
      if (existed !== undefined) return existed;
      const path = pathOf(digest);
      const headers = copiesMin ? { 'cairn-copies': `${copiesMin}` } : {};
      const response = await caller.call({ method: 'PUT', path, headers, body, isIdempotent: true, signal });
      response.giveUp();
      onOffset(digest.size);
      return response.status === 200;
    },
    async *read(digest, { start, end }, signal) {
      const isWhole = start === 0 && end === digest.size;
      // HTTP has no empty ranges, but the server must still confirm that the blob exists.
      const method = start === end ? 'HEAD' : 'GET';
      const part = { start, length: isWhole || start === end ? undefined : end - start };
      const headers = start === end ? {} : rangeHeader(part);
      const response = await caller.call({ method, path: pathOf(digest), headers, isIdempotent: true, signal });
      try {
        refuseForeignContent((name) => response.headers.get(name));
        checkSize(response, digest);
        if (start === end) return;
        const range = response.headers.get('content-range') ?? undefined;
        yield* classifyResponse(response.status, range, part) === 'part'
          ? response.body
          : extractRange(response.body, part);
      } finally {
        response.giveUp();
      }
    },
    async *readSlice(digest, { start, end }, signal) {
      const isWhole = start === 0 && end === digest.size;
      // A proof covers at least one byte, and HTTP has no empty ranges.
      const part = { start, length: isWhole ? undefined : Math.max(1, end - start) };
      const headers = { accept: sliceType, ...rangeHeader(part) };
      // The server ignores the query. It stops caches that key on the URL alone from returning the plain blob.
      const path = `${pathOf(digest)}?slice`;
      const response = await caller.call({ method: 'GET', path, headers, isIdempotent: true, signal });
      try {
        if (response.headers.get('content-type') !== sliceType)
          throw new CairnError('unimplemented', `${response.address.host} does not support verified range reads`);
        yield* response.body;
      } finally {
        response.giveUp();
      }
    },
    concurrency: async () => clientLimits.browserTransfersCount,
    close: () => caller.close(),
  };
}

function pathOf({ hash }: Digest): string {
  return `/blobs/${hashHex(hash)}`;
}

/** A blob with a different size counts as missing. */
function checkSize({ status, headers }: FetchResponse, { hash, size }: Digest): void {
  const reportedSize = status === 206 ? headers.get('content-range')?.split('/')[1] : headers.get('content-length');
  if (reportedSize == null || reportedSize === '*' || Number(reportedSize) === size) return;
  throw new CairnError('not_found', `blob ${formatHash(hash)} of ${size} bytes not found`);
}

function allOf(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array<ArrayBuffer>[]> {
  return Array.fromAsync(pieces, (piece) => new Uint8Array(piece));
}

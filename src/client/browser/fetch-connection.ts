// Blobs over `fetch`. Questions are Connect's unary calls, whose message is the whole
// body. The bytes of blobs go by plain HTTP, for which browsers need to hold nothing.

import { concatBytes } from '../../base/bytes.js';
import { type Digest, formatHash, hashHex } from '../../base/digest.js';
import { envelopeHeadBytes } from '../../base/envelope.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { batchWrite } from '../blobs/batch.js';
import { packBlobs, packedParts } from '../blobs/blob-pack.js';
import { negotiate } from '../blobs/negotiate.js';
import { refuseForeignContent } from '../files/checked-download.js';
import { cutOut, holdsPart, rangeHeader } from '../files/requested-range.js';
import type { StreamCalls } from '../grpc/connect-transport.js';
import type { BlobConnection, Call } from '../transport/blob-connection.js';
import { foreignResponse } from '../transport/connection-failure.js';
import { isRepeatable } from '../transport/methods.js';
import type { FetchAnswer, FetchCaller } from './fetch-caller.js';
import { openStream } from './fetch-stream.js';

const messageType = 'application/proto';
const sliceType = 'application/vnd.cairn.slice';

export function fetchConnection(caller: FetchCaller): BlobConnection & StreamCalls {
  const call: Call = async (method, envelope, signal) => {
    const { status, headers, address, body } = await caller.call({
      method: 'POST',
      path: method,
      headers: { 'content-type': messageType, 'connect-protocol-version': '1' },
      body: envelope.subarray(envelopeHeadBytes),
      isIdempotent: isRepeatable(method),
      signal,
    });
    const message = concatBytes(await allOf(body));
    if (headers.get('content-type') === messageType) return message;
    throw new CairnError('unavailable', foreignResponse(status, address));
  };

  return {
    call,
    open: (streamed) => openStream(caller, streamed),
    async upload(digest, source, { signal, onSent, copiesMin, asParts }) {
      if (asParts && source instanceof Uint8Array && source.length <= limits.batchWriteBytesMax) {
        // Plain HTTP stores blobs for their own sake.
        const pack = packedParts(packBlobs([{ digest, bytes: source }]));
        const [outcome] = await batchWrite(call, pack, { signal, copiesMin });
        if (outcome instanceof CairnError) throw outcome;
        onSent?.(digest.size);
        return outcome!;
      }
      // A page sees the answer only when it has sent everything, so it asks first whether the server has the blob.
      if ((await negotiate(call, [digest], { signal, copiesMin })).length === 0) return true;
      const isAtHand = source instanceof Uint8Array || source instanceof Blob;
      const body = isAtHand ? source : new Blob(await allOf(source));
      const path = pathOf(digest);
      const headers = copiesMin ? { 'cairn-copies': `${copiesMin}` } : {};
      const answer = await caller.call({ method: 'PUT', path, headers, body, isIdempotent: true, signal });
      answer.giveUp();
      onSent?.(digest.size);
      return answer.status === 200;
    },
    async *read(digest, { start, end }, signal) {
      const isWhole = start === 0 && end === digest.size;
      // No HTTP range is empty, but the server must still say whether the blob is there.
      const method = start === end ? 'HEAD' : 'GET';
      const part = { start, length: isWhole || start === end ? undefined : end - start };
      const headers = start === end ? {} : rangeHeader(part);
      const answer = await caller.call({ method, path: pathOf(digest), headers, isIdempotent: true, signal });
      try {
        refuseForeignContent((name) => answer.headers.get(name));
        checkSize(answer, digest);
        if (start === end) return;
        const range = answer.headers.get('content-range') ?? undefined;
        yield* holdsPart(answer.status, range, part) === 'part' ? answer.body : cutOut(answer.body, part);
      } finally {
        answer.giveUp();
      }
    },
    async *readSlice(digest, { start, end }, signal) {
      const isWhole = start === 0 && end === digest.size;
      // Proofs have at least one byte, and no HTTP range is empty.
      const part = { start, length: isWhole ? undefined : Math.max(1, end - start) };
      const headers = { accept: sliceType, ...rangeHeader(part) };
      // The query means nothing to the server. It keeps caches that look at URLs alone from answering with the blob.
      const path = `${pathOf(digest)}?slice`;
      const answer = await caller.call({ method: 'GET', path, headers, isIdempotent: true, signal });
      try {
        if (answer.headers.get('content-type') !== sliceType)
          throw new CairnError('unimplemented', `${answer.address.host} does not prove ranges`);
        yield* answer.body;
      } finally {
        answer.giveUp();
      }
    },
    concurrency: async () => limits.browserTransfersCount,
    close: () => caller.close(),
  };
}

function pathOf({ hash }: Digest): string {
  return `/blobs/${hashHex(hash)}`;
}

/** As elsewhere, a blob of another size counts as missing. */
function checkSize({ status, headers }: FetchAnswer, { hash, size }: Digest): void {
  const told = status === 206 ? headers.get('content-range')?.split('/')[1] : headers.get('content-length');
  if (told == null || told === '*' || Number(told) === size) return;
  throw new CairnError('not_found', `there is no blob ${formatHash(hash)} of ${size} bytes`);
}

async function allOf(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array<ArrayBuffer>[]> {
  const all: Uint8Array<ArrayBuffer>[] = [];
  for await (const piece of pieces) all.push(new Uint8Array(piece));
  return all;
}

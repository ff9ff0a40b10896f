// Server-streaming Connect calls over `fetch`. The last envelope carries the call's status.

import { concatBytes } from '../../base/bytes.js';
import { CairnError, errorCodeHeader, errorReasonHeader } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { envelopeHeadBytes } from '../../base/network/envelope.js';
import type { StreamedCall } from '../grpc/grpc-connection.js';
import { foreignResponse } from '../transport/connection-failure.js';
import { codeOfName } from '../transport/error-codes.js';
import { traitsOf } from '../transport/methods.js';
import { remoteError } from '../transport/remote-error.js';
import type { FetchCaller } from './fetch-caller.js';

const streamType = 'application/connect+proto';
const endFlag = 2;

interface StreamEnd {
  readonly error?: { readonly code: string; readonly message?: string };
  readonly metadata?: Readonly<Record<string, readonly string[]>>;
}

/** Resolves when the response starts. `next` returns each message, then undefined. */
export async function openStream(
  caller: FetchCaller,
  { method, envelopes, signal }: StreamedCall,
): Promise<{ next(): Promise<Uint8Array | undefined> }> {
  const { status, headers, address, body, giveUp } = await caller.call({
    method: 'POST',
    path: method,
    headers: { 'content-type': streamType, 'connect-protocol-version': '1' },
    body: await requestOf(envelopes),
    isIdempotent: traitsOf(method).retry,
    signal,
  });
  if (headers.get('content-type') !== streamType) {
    giveUp();
    throw new CairnError('unavailable', foreignResponse(status, address));
  }
  const messages = messagesOf(body);
  return { next: async () => (await messages.next()).value ?? undefined };
}

/** Buffers the request, because browsers cannot stream request bodies. */
async function requestOf(envelopes: StreamedCall['envelopes']): Promise<Uint8Array> {
  if (envelopes instanceof Uint8Array) return envelopes;
  const all: Uint8Array[] = [];
  for (let next = await envelopes.envelope(0); next !== undefined; next = await envelopes.envelope(all.length)) {
    all.push(next);
  }
  return concatBytes(all);
}

async function* messagesOf(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, undefined> {
  let rest: Uint8Array = new Uint8Array(0);
  for await (const piece of body) {
    rest = rest.length === 0 ? piece : concatBytes([rest, piece]);
    for (let end = endOfEnvelope(rest); end <= rest.length; end = endOfEnvelope(rest)) {
      const [flags, message] = [rest[0]!, rest.slice(envelopeHeadBytes, end)];
      rest = rest.subarray(end);
      if ((flags & endFlag) === 0) yield message;
      else return checkEnd(message);
    }
  }
  throw new CairnError('unavailable', 'the response was interrupted');
}

/** Returns the end offset of the first envelope, or infinity if its header is incomplete. */
function endOfEnvelope(bytes: Uint8Array): number {
  if (bytes.length < envelopeHeadBytes) return Number.POSITIVE_INFINITY;
  const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
  if (length <= protocolLimits.requestMessageBytesMax) return envelopeHeadBytes + length;
  throw new CairnError('too_large', `the server sent a message of ${length} bytes, which is too large`);
}

function checkEnd(message: Uint8Array): undefined {
  const { error, metadata } = JSON.parse(new TextDecoder().decode(message)) as StreamEnd;
  if (error === undefined) return undefined;
  const code = codeOfName(metadata?.[errorCodeHeader]?.[0] ?? error.code);
  throw remoteError(code, error.message ?? error.code, metadata?.[errorReasonHeader]?.[0]);
}

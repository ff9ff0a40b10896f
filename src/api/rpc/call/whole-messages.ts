// A request's body for the general handler, as whole messages that are decompressed and within their limits. Connect's library has
// one limit for all methods, and counts neither what decompression nor what decoding takes. From smaller pieces it would also join a
// message by copying all of it again for each piece.

import type { DescMessage, DescMethod } from '@bufbuild/protobuf';
import { compressedFlag } from '@connectrpc/connect/protocol';
import { concatBytes } from '../../../base/bytes.js';
import { envelopeHeadBytes, envelopeOf, writeEnvelopeHead } from '../../../base/envelope.js';
import { RunList } from '../../flow/run-list.js';
import { EnvelopeReader, incompleteEnvelope } from './envelope-reader.js';
import { type MessageCost, messageTooLong } from './message-limits.js';
import { streamingProtocol } from './protocols.js';

export interface MessageSource {
  readonly pieces: AsyncIterable<Uint8Array>;
  readonly method: Pick<DescMethod, 'input' | 'methodKind'>;
  /** The request's headers. Those that describe the bytes on the wire are removed where Connect gets other bytes. */
  readonly header: Headers;
  readonly cost: MessageCost;
  /** Told before each read of a stream whether a message has begun and is not complete. */
  readonly onRead?: (isInsideMessage: boolean) => void;
}

/** One message in each piece, with its envelope where the protocol has them. Fails with a ConnectError. */
export function wholeMessages(source: MessageSource): AsyncIterable<Uint8Array> {
  const { header, method } = source;
  const contentType = header.get('content-type') ?? '';
  const schema = /json/i.test(contentType) ? undefined : method.input;
  const protocol = streamingProtocol(contentType);
  if (protocol !== undefined) {
    return envelopes(source, { schema, isGzip: header.get(protocol.encodingHeader) === 'gzip' }, protocol.endFlag);
  }
  const declaredBytes = Number(header.get('content-length'));
  header.delete('content-length');
  const isGzip = header.get('content-encoding') === 'gzip';
  if (isGzip) {
    header.delete('content-encoding');
    // A caller that does not say which encodings it accepts gets the encoding of its request.
    if (!header.get('accept-encoding')) header.set('accept-encoding', 'gzip');
  }
  return bareMessage(source, { schema, isGzip }, declaredBytes);
}

interface Format {
  /** Undefined for JSON. */
  readonly schema: DescMessage | undefined;
  readonly isGzip: boolean;
}

async function* bareMessage(
  { pieces, cost }: MessageSource,
  { schema, isGzip }: Format,
  declaredBytes: number,
): AsyncGenerator<Uint8Array> {
  const runs = new RunList();
  let bytes = 0;
  for await (const piece of pieces) {
    bytes += piece.length;
    if (declaredBytes > cost.limits.bytesMax) throw messageTooLong(cost.limits, declaredBytes);
    if (bytes > cost.limits.bytesMax) throw messageTooLong(cost.limits);
    cost.add(piece.length);
    runs.push(piece);
  }
  const message = isGzip ? await cost.gunzip(concatBytes(runs.runs)) : concatBytes(runs.runs);
  cost.addFields(message, schema);
  yield message;
}

async function* envelopes(
  { pieces, method: { methodKind }, cost, onRead }: MessageSource,
  format: Format,
  endFlag: number,
): AsyncGenerator<Uint8Array> {
  const reader = new EnvelopeReader(cost.limits);
  /** The envelope in flight, its head included; undefined between two. */
  let runs: RunList | undefined;
  onRead?.(false);
  for await (const piece of pieces) {
    reader.push(piece);
    while (runs !== undefined || reader.readHead()) {
      runs ??= withHead(reader);
      for (let run = take(reader); run !== undefined; run = take(reader)) {
        cost.add(run.length);
        runs.push(run);
      }
      if (reader.remaining > 0) break;
      const envelope = concatBytes(runs.runs);
      runs = undefined;
      yield await checked(envelope, format, endFlag, cost);
      // A method with one request message has it until the call ends.
      if (methodKind === 'client_streaming' || methodKind === 'bidi_streaming') cost.release();
    }
    onRead?.(reader.isInside);
  }
  if (reader.isInside) throw incompleteEnvelope();
}

async function checked(
  envelope: Uint8Array,
  { schema, isGzip }: Format,
  endFlag: number,
  cost: MessageCost,
): Promise<Uint8Array> {
  const flags = envelope[0]!;
  const isCompressed = (flags & compressedFlag) !== 0;
  // Connect refuses it.
  if (isCompressed && !isGzip) return envelope;
  const sent = envelope.subarray(envelopeHeadBytes);
  const message = isCompressed ? await cost.gunzip(sent) : sent;
  if ((flags & endFlag) === 0) cost.addFields(message, schema);
  return isCompressed ? envelopeOf(message, flags & ~compressedFlag) : envelope;
}

function take(reader: EnvelopeReader): Uint8Array | undefined {
  return reader.remaining === 0 ? undefined : reader.takeRun(reader.remaining);
}

function withHead({ flags, length }: EnvelopeReader): RunList {
  const head = new Uint8Array(envelopeHeadBytes);
  writeEnvelopeHead(head, length, flags);
  const runs = new RunList();
  runs.push(head);
  return runs;
}

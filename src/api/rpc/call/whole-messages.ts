// Splits a request body into whole, decompressed, limit-checked messages before Connect sees it. Connect has one limit
// for all methods and does not account for decompression or decoding. It also reassembles a fragmented message in
// quadratic time.

import type { DescMessage, DescMethod } from '@bufbuild/protobuf';
import { compressedFlag } from '@connectrpc/connect/protocol';
import { concatBytes } from '../../../base/bytes.js';
import { envelopeHeadBytes, envelopeOf, writeEnvelopeHead } from '../../../base/network/envelope.js';
import { freeBuffer } from '../../../base/node/buffers.js';
import { RunList } from '../../flow/run-list.js';
import { EnvelopeReader, incompleteEnvelope } from './envelope-reader.js';
import { type MessageEncoding, messageEncoding } from './message-compression.js';
import { type MessageCost, refuseLongBody } from './message-limits.js';
import { streamingProtocol } from './protocols.js';

export interface MessageSource {
  /** The source gives up these buffers, which are freed once they are copied. */
  readonly pieces: AsyncIterable<Uint8Array>;
  readonly method: Pick<DescMethod, 'input' | 'methodKind'>;
  /** The request headers. Length and encoding headers are removed if Connect gets different bytes. */
  readonly header: Headers;
  readonly cost: MessageCost;
  /** Called before each read of an enveloped stream, with whether a message is incomplete. */
  readonly onRead?: (isInsideMessage: boolean) => void;
}

/** Yields one message per piece, in its envelope if the protocol has one. An envelope is valid until the next read. Throws ConnectErrors. */
export function wholeMessages(source: MessageSource): AsyncIterable<Uint8Array> {
  const { header, method } = source;
  const contentType = header.get('content-type') ?? '';
  const schema = /json/i.test(contentType) ? undefined : method.input;
  const protocol = streamingProtocol(contentType);
  if (protocol !== undefined) {
    return envelopes(
      source,
      { schema, encoding: messageEncoding(header.get(protocol.encodingHeader)) },
      protocol.endFlag,
    );
  }
  const declaredBytes = Number(header.get('content-length'));
  header.delete('content-length');
  const encoding = messageEncoding(header.get('content-encoding'));
  if (encoding !== undefined) {
    header.delete('content-encoding');
    // Without Accept-Encoding, the response uses the request's encoding.
    if (!header.get('accept-encoding')) header.set('accept-encoding', encoding);
  }
  return bareMessage(source, { schema, encoding }, declaredBytes);
}

interface Format {
  /** Undefined for JSON. */
  readonly schema: DescMessage | undefined;
  readonly encoding: MessageEncoding | undefined;
}

async function* bareMessage(
  { pieces, cost }: MessageSource,
  { schema, encoding }: Format,
  declaredBytes: number,
): AsyncGenerator<Uint8Array> {
  const runs = new RunList();
  let bytes = 0;
  for await (const piece of pieces) {
    bytes += piece.length;
    refuseLongBody(cost.limits, declaredBytes, bytes);
    await cost.addPiece(piece.length, Math.max(0, (declaredBytes || cost.limits.bytesMax) - bytes));
    runs.push(piece);
  }
  cost.endPieces();
  const sent = joinAndFree(runs);
  const message = encoding === undefined ? sent : await cost.decompress(sent, encoding);
  cost.addFields(message, schema);
  yield message;
}

async function* envelopes(
  { pieces, method: { methodKind }, cost, onRead }: MessageSource,
  format: Format,
  endFlag: number,
): AsyncGenerator<Uint8Array> {
  const reader = new EnvelopeReader(cost.limits);
  /** The current envelope, including its head; undefined between envelopes. */
  let runs: RunList | undefined;
  onRead?.(false);
  for await (const piece of pieces) {
    reader.push(piece);
    while (runs !== undefined || reader.readHead()) {
      runs ??= withHead(reader);
      for (let run = take(reader); run !== undefined; run = take(reader)) {
        runs.push(run);
        await cost.addPiece(run.length, reader.remaining);
      }
      if (reader.remaining > 0) break;
      const envelope = joinAndFree(runs);
      runs = undefined;
      yield await checked(envelope, format, endFlag, cost);
      // Connect has copied the message out of its envelope.
      freeBuffer(envelope);
      // A method with a single request message keeps it until the call ends.
      if (methodKind === 'client_streaming' || methodKind === 'bidi_streaming') cost.release();
    }
    onRead?.(reader.isInside);
  }
  if (reader.isInside) throw incompleteEnvelope();
}

async function checked(
  envelope: Uint8Array,
  { schema, encoding }: Format,
  endFlag: number,
  cost: MessageCost,
): Promise<Uint8Array> {
  const flags = envelope[0]!;
  const isCompressed = (flags & compressedFlag) !== 0;
  // Leave it to Connect to refuse.
  if (isCompressed && encoding === undefined) return envelope;
  const sent = envelope.subarray(envelopeHeadBytes);
  const message = isCompressed ? await cost.decompress(sent, encoding!) : sent;
  if ((flags & endFlag) === 0) cost.addFields(message, schema);
  return isCompressed ? envelopeOf(message, flags & ~compressedFlag) : envelope;
}

function joinAndFree({ runs }: RunList): Uint8Array {
  const whole = concatBytes(runs);
  for (const run of runs) if (run !== whole) freeBuffer(run);
  return whole;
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

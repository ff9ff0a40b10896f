// Splits a request body into whole, decompressed, limit-checked messages before Connect sees it. Connect has one limit
// for all methods and does not account for decompression or decoding. It also reassembles a fragmented message in
// quadratic time.

import type { DescMessage, DescMethod } from '@bufbuild/protobuf';
import { compressedFlag } from '@connectrpc/connect/protocol';
import { CairnError } from '../../../base/errors.js';
import { envelopeHeadBytes, envelopeOf, writeEnvelopeHead } from '../../../base/network/envelope.js';
import { freeBuffer } from '../../../base/node/buffers.js';
import type { EnvelopeReader } from '../../../base/node/envelope-reader.js';
import { asConnectError } from '../../common/error-map.js';
import { requestInterrupted } from '../../flow/cut-off.js';
import { joinAndFree, RunList } from '../../flow/run-list.js';
import { envelopeReader, incompleteEnvelope } from './envelope-reader.js';
import { type ArrivalDeps, MessageArrival, type MessageMemory } from './message-arrival.js';
import { type MessageEncoding, messageEncoding } from './message-compression.js';
import { type MessageCost, refuseLongBody } from './message-limits.js';
import { streamingProtocol } from './protocols.js';

export interface MessageSource extends ArrivalDeps {
  /** The source gives up these buffers, which are freed once they are copied. */
  readonly pieces: AsyncIterable<Uint8Array>;
  readonly method: Pick<DescMethod, 'input' | 'methodKind'>;
  /** The request headers. Length and encoding headers are removed if Connect gets different bytes. */
  readonly header: Headers;
  readonly cost: MessageCost;
  /** Registers a callback for the end of the call. */
  onClose(callback: () => void): void;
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

/** The runs of the current message. */
class MessageRuns implements MessageMemory {
  readonly arrival: MessageArrival;
  #runs = new RunList();
  #hasEnded = false;

  constructor(source: MessageSource) {
    this.arrival = new MessageArrival(source, source.cost, this);
    source.onClose(() => {
      this.#hasEnded = true;
      this.arrival.release();
    });
  }

  begin({ flags, length }: EnvelopeReader): void {
    this.arrival.release();
    const head = new Uint8Array(envelopeHeadBytes);
    writeEnvelopeHead(head, length, flags);
    this.#runs.push(head);
  }

  add(run: Uint8Array, restBytesMax: number): Promise<void> | undefined {
    this.#throwIfEnded();
    this.#runs.push(run);
    return this.arrival.addPiece(run.length, restBytesMax)?.catch(rethrowForConnect);
  }

  whole(): Promise<Uint8Array> | Uint8Array {
    this.#throwIfEnded();
    return this.arrival.end()?.catch(rethrowForConnect) ?? this.evict();
  }

  /** The spooled start of the message is gone then, and the rest must not pass for all of it. */
  #throwIfEnded(): void {
    if (this.#hasEnded) throw requestInterrupted();
  }

  evict(): Uint8Array {
    const { runs } = this.#runs;
    this.#runs = new RunList();
    return joinAndFree(runs);
  }
}

function rethrowForConnect(error: unknown): never {
  throw error instanceof CairnError ? asConnectError(error) : error;
}

async function* bareMessage(
  source: MessageSource,
  { schema, encoding }: Format,
  declaredBytes: number,
): AsyncGenerator<Uint8Array> {
  const { pieces, cost } = source;
  const runs = new MessageRuns(source);
  let bytes = 0;
  for await (const piece of pieces) {
    bytes += piece.length;
    refuseLongBody(cost.limits, declaredBytes, bytes);
    await runs.add(piece, Math.max(0, (declaredBytes || cost.limits.bytesMax) - bytes));
  }
  const sent = await runs.whole();
  const message = encoding === undefined ? sent : await cost.decompress(sent, encoding);
  cost.addFields(message, schema);
  yield message;
}

async function* envelopes(source: MessageSource, format: Format, endFlag: number): AsyncGenerator<Uint8Array> {
  const { pieces, method, cost, onRead } = source;
  const reader = envelopeReader(cost.limits);
  const runs = new MessageRuns(source);
  onRead?.(false);
  for await (const piece of pieces) {
    reader.push(piece);
    for (;;) {
      if (reader.remaining === 0) {
        if (!reader.readHead()) break;
        runs.begin(reader);
      }
      for (let run = take(reader); run !== undefined; run = take(reader)) await runs.add(run, reader.remaining);
      if (reader.remaining > 0) break;
      const envelope = await runs.whole();
      const message = await checked(envelope, format, endFlag, cost);
      if (message !== undefined) yield message;
      // Connect has copied the message out of its envelope.
      freeBuffer(envelope);
      // A method with a single request message keeps it until the call ends.
      if (method.methodKind === 'unary' || method.methodKind === 'server_streaming') continue;
      cost.release();
      runs.arrival.release();
    }
    onRead?.(reader.isInside);
  }
  if (reader.isInside) throw incompleteEnvelope();
}

/** Undefined for an end of the stream, which a client may send. */
async function checked(
  envelope: Uint8Array,
  { schema, encoding }: Format,
  endFlag: number,
  cost: MessageCost,
): Promise<Uint8Array | undefined> {
  const flags = envelope[0]!;
  const isCompressed = (flags & compressedFlag) !== 0;
  // Leave it to Connect to refuse.
  if (isCompressed && encoding === undefined) return envelope;
  const sent = envelope.subarray(envelopeHeadBytes);
  const message = isCompressed ? await cost.decompress(sent, encoding!) : sent;
  if ((flags & endFlag) !== 0) return undefined;
  cost.addFields(message, schema);
  return isCompressed ? envelopeOf(message, flags & ~compressedFlag) : envelope;
}

function take(reader: EnvelopeReader): Uint8Array | undefined {
  return reader.remaining === 0 ? undefined : reader.takeRun(reader.remaining);
}

// Enforces the limits of method-rules.ts on request messages, in both the general handler and the fast path.
//
// A message is limited by its decompressed length and its number of fields. While it is received, decompressed and
// decoded, its memory is charged to the budget that all calls share. The limits of public methods are so low that their
// messages are never charged.

import { createGunzip } from 'node:zlib';
import type { DescMessage } from '@bufbuild/protobuf';
import { Code, ConnectError } from '@connectrpc/connect';
import { concatBytes } from '../../../base/bytes.js';
import { CairnError, isError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { decompressStream } from '../../../lib/zstd/decompress-stream.js';
import { asConnectError } from '../../common/error-map.js';
import type { HeldBytes, RequestStage } from '../../flow/held-bytes.js';
import { countBinaryFields, countJsonFields } from '../../flow/message-cost.js';
import type { MessageEncoding } from './message-compression.js';

export interface MessageLimits {
  readonly bytesMax: number;
  readonly fieldsCountMax: number;
  /** The status for an oversized message; `resource_exhausted` by default. */
  readonly code?: Code;
}

/** `bytes` is absent if the message was not read to its end. */
export function messageTooLong(
  { bytesMax, code = Code.ResourceExhausted }: MessageLimits,
  bytes?: number,
): ConnectError {
  const length = bytes === undefined ? 'more' : bytes;
  return new ConnectError(`a message of this method must not exceed ${bytesMax} bytes; this one has ${length}`, code);
}

/** Checks the length of a message without an envelope, as it arrives. */
export function refuseLongBody(ofMethod: MessageLimits, declaredBytes: number, receivedBytes: number): void {
  if (declaredBytes > ofMethod.bytesMax) throw messageTooLong(ofMethod, declaredBytes);
  if (receivedBytes > ofMethod.bytesMax) throw messageTooLong(ofMethod);
}

/** Tracks the cost of a call's current message. All methods throw ConnectErrors. */
export class MessageCost {
  readonly limits: MessageLimits;
  readonly #held: Pick<HeldBytes, 'reserve' | 'take' | 'give'>;
  #bytes = 0;
  #chargedBytes = 0;

  constructor(ofMethod: MessageLimits, held: Pick<HeldBytes, 'reserve' | 'take' | 'give'>) {
    this.limits = ofMethod;
    this.#held = held;
  }

  /** Adds a piece to the message's memory. If it returns a promise, the caller must await that before it takes more. */
  addPiece(bytes: number, restBytesMax: number, stage: RequestStage = 'body'): Promise<void> | undefined {
    this.#bytes += bytes;
    if (this.#isCovered) return undefined;
    try {
      const charged = this.#held.reserve(stage, this.#bytes - this.#chargedBytes, restBytesMax);
      if (typeof charged !== 'number') return this.#awaitCharge(charged);
      this.#chargedBytes += charged;
      return undefined;
    } catch (error) {
      throw asConnectError(error);
    }
  }

  async #awaitCharge(charging: Promise<number>): Promise<void> {
    const charged = await charging.catch((error: unknown) => Promise.reject(asConnectError(error)));
    this.#chargedBytes += charged;
  }

  /** After the last piece of a message whose length was unknown: refunds what was charged for further ones. */
  endPieces(): void {
    if (this.#chargedBytes <= this.#bytes) return;
    this.#held.give(this.#chargedBytes - this.#bytes);
    this.#chargedBytes = this.#bytes;
  }

  /** A short message is not charged. */
  get #isCovered(): boolean {
    return this.#bytes <= Math.max(this.#chargedBytes, callLimits.fastPathHeldBytesMax);
  }

  #addNow(bytes: number): void {
    this.#bytes += bytes;
    if (this.#isCovered) return;
    try {
      this.#held.take(this.#bytes - this.#chargedBytes);
    } catch (error) {
      throw asConnectError(error);
    }
    this.#chargedBytes = this.#bytes;
  }

  /** Refunds the current message. */
  release(): void {
    if (this.#chargedBytes > 0) this.#held.give(this.#chargedBytes);
    this.#bytes = 0;
    this.#chargedBytes = 0;
  }

  /** Stops as soon as the output is too long. */
  async decompress(compressed: Uint8Array, encoding: MessageEncoding): Promise<Uint8Array> {
    if (compressed.length === 0) return compressed;
    const pieces: Uint8Array[] = [];
    const { bytesMax } = this.limits;
    const tooLong = () => messageTooLong(this.limits);
    // zlib reads its input in another thread, and gets a copy, because a call that ends meanwhile frees the original.
    const output: AsyncIterable<Uint8Array> =
      encoding === 'gzip'
        ? createGunzip().end(new Uint8Array(compressed))
        : decompressStream([compressed], { bytesMax, tooLong, memory: this.#held });
    let bytes = 0;
    try {
      for await (const piece of output) {
        bytes += piece.length;
        if (bytes > bytesMax) throw tooLong();
        await this.addPiece(piece.length, bytesMax - bytes, 'processing');
        pieces.push(piece);
      }
    } catch (error) {
      if (error instanceof CairnError) throw asConnectError(error);
      throw error instanceof ConnectError
        ? error
        : new ConnectError(`the message is not valid ${encoding}`, Code.InvalidArgument);
    }
    this.endPieces();
    return concatBytes(pieces);
  }

  /** Must be called before a message is decoded. Without a schema the message is JSON. */
  addFields(message: Uint8Array, schema: DescMessage | undefined): void {
    const { fieldsCountMax, code = Code.ResourceExhausted } = this.limits;
    let count: number;
    try {
      count = schema ? countBinaryFields(schema, message, fieldsCountMax) : countJsonFields(message, fieldsCountMax);
    } catch (error) {
      throw malformedMessage(error);
    }
    if (count > fieldsCountMax) {
      throw new ConnectError(`a message of this method must not exceed ${fieldsCountMax} fields`, code);
    }
    this.#addNow(count * callLimits.decodedFieldBytes);
  }
}

/** Matches Connect's error for an undecodable message. */
export function malformedMessage(cause: unknown): ConnectError {
  return new ConnectError(`parse binary: ${isError(cause) ? cause.message : cause}`, Code.Internal);
}

// A hand-written codec for BatchWrite messages in canonical encoding: each field once, in field order, and no unknown
// fields. The generated code handles all others.

import { hashLength, toDigest, toHash } from '../../../base/digest.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { digestLength, EnvelopeWriter, endsWithFlag, fieldLength, tags } from '../../../base/network/envelope.js';
import type { NamedBlob } from '../../../base/store/blob-store.js';

/** The number of blobs that are decoded or encoded before yielding. */
export const batchStepCount = 512;

export interface DecodedBatch {
  readonly blobs: readonly NamedBlob[];
  readonly collectable: true | undefined;
}

/**
 * Returns the blobs as views of the message; their lengths are not checked against their digests. Undefined if the
 * generated code must decode the message, valid or not. Awaits `betweenSteps` every `batchStepCount` blobs.
 */
export async function decodeBatchWrite(
  message: Uint8Array,
  betweenSteps: () => Promise<void> | undefined,
): Promise<DecodedBatch | undefined> {
  const blobs: NamedBlob[] = [];
  const cursor = new Cursor(message);
  while (cursor.at < message.length) {
    if (endsWithFlag(message, cursor.at)) return { blobs, collectable: true };
    // Fall back: the generated code enforces the field limit, and the method refuses this many blobs.
    if (blobs.length > protocolLimits.batchItemsCountMax) return undefined;
    if (beginsStep(blobs.length)) await betweenSteps();
    const itemEnd = cursor.enter(tags.bytes1, message.length);
    const digestEnd = cursor.enter(tags.bytes1, itemEnd);
    const size = message[cursor.at] === tags.number1 ? cursor.number(tags.number1) : 0;
    const hashEnd = cursor.enter(tags.bytes2, digestEnd);
    if (hashEnd !== digestEnd || hashEnd - cursor.at !== hashLength || !Number.isSafeInteger(size)) return undefined;
    const hash = toHash(message.subarray(cursor.at, hashEnd));
    cursor.at = hashEnd;
    const dataEnd = hashEnd === itemEnd ? itemEnd : cursor.enter(tags.bytes2, itemEnd);
    if (dataEnd !== itemEnd) return undefined;
    blobs.push({ digest: toDigest(hash, size), bytes: message.subarray(cursor.at, dataEnd) });
    cursor.at = dataEnd;
  }
  return { blobs, collectable: undefined };
}

function beginsStep(index: number): boolean {
  return index > 0 && index % batchStepCount === 0;
}

/**
 * Encodes the response envelope for a batch in which every blob was stored. `rest` holds the encoded fields that follow
 * the items. Yields like `decodeBatchWrite`.
 */
export async function encodeBatchWritten(
  blobs: readonly NamedBlob[],
  existed: readonly boolean[],
  rest: Uint8Array,
  betweenSteps: () => Promise<void> | undefined,
): Promise<Uint8Array> {
  const lengthOf = (index: number) => {
    return fieldLength(digestLength(blobs[index]!.digest)) + fieldLength(0) + (existed[index] ? 2 : 0);
  };
  let bytes = 0;
  for (let index = 0; index < blobs.length; index++) bytes += fieldLength(lengthOf(index));
  const writer = new EnvelopeWriter(bytes + rest.length);
  for (const [index, { digest }] of blobs.entries()) {
    if (beginsStep(index)) await betweenSteps();
    writer.tag(tags.bytes1, lengthOf(index));
    writer.digest(digest);
    // The status: an empty message, which means success.
    writer.tag(tags.bytes2, 0);
    if (existed[index]) writer.tag(tags.number3, 1);
  }
  writer.bytes(rest);
  return writer.finish();
}

/** Reads fields in order. Returns NaN for an unexpected field, which then fails every position check. */
class Cursor {
  at = 0;

  constructor(private readonly message: Uint8Array) {}

  /** Enters a length-delimited field and returns its end, which must not exceed `end`. */
  enter(tag: number, end: number): number {
    const length = this.number(tag);
    return this.at + length <= end ? this.at + length : Number.NaN;
  }

  number(tag: number): number {
    if (this.message[this.at++] !== tag) return Number.NaN;
    let value = 0;
    for (let factor = 1; factor <= 2 ** 49; factor *= 128) {
      const byte = this.message[this.at++];
      if (byte === undefined) return Number.NaN;
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    return Number.NaN;
  }
}

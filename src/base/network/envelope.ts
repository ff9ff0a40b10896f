// The message envelope of gRPC, gRPC-Web and Connect streams: one flag byte, a four-byte big-endian length, then the
// message. `EnvelopeWriter` encodes Protocol Buffers by hand, for the few hot messages where allocating an object per
// field would cost more than handling the request.

import { type Digest, hashLength } from '../digest.js';
import { smallBytes } from '../memory/small-bytes.js';

export const envelopeHeadBytes = 5;
/** The flag of a compressed message. */
export const compressedFlag = 1;

/**
 * The request header with which a client asks for zstd in the response. `all` compresses every message that shrinks.
 * `stored` compresses none, but sends the frames of a blob that is stored compressed.
 */
export const compressionHeader = 'cairn-compression';

/** The request header with which a client asks the server to receive a part of an upload whole before it stores it. */
export const probeHeader = 'cairn-link-probe';
export type ResponseCompression = 'all' | 'stored';

/** Protobuf tags of the first fields, as length-delimited (`bytes`) and as varint (`number`). */
export const tags = {
  bytes1: 0x0a,
  bytes2: 0x12,
  bytes3: 0x1a,
  bytes5: 0x2a,
  number1: 0x08,
  number2: 0x10,
  number3: 0x18,
  number4: 0x20,
} as const;

/** Field 2 encoded as `true`. It follows the repeated field 1 in messages that have both. */
export const flag2 = Uint8Array.of(tags.number2, 1);

/** Whether the rest of the message, from `at`, is exactly `flag2`. */
export function endsWithFlag(message: Uint8Array, at: number): boolean {
  return message[at] === flag2[0] && message[at + 1] === flag2[1] && at + flag2.length === message.length;
}

/** Encoded size of a length-delimited field, including its tag and length. */
export function fieldLength(bytes: number): number {
  return 1 + varintLength(bytes) + bytes;
}

/** Encoded size of a varint field, including its tag. */
export function numberLength(value: number): number {
  return 1 + varintLength(value);
}

/** Encoded size of a `Digest` message, always below 128. A size of zero is omitted, as in any proto3 encoder. */
export function digestLength({ size }: Pick<Digest, 'size'>): number {
  return (size === 0 ? 0 : numberLength(size)) + fieldLength(hashLength);
}

function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 128; rest /= 128) length++;
  return length;
}

/** Writes the envelope header at the start of `target`. */
export function writeEnvelopeHead(target: Uint8Array, length: number, flags = 0): void {
  target[0] = flags;
  for (let byte = 0; byte < 4; byte++) target[1 + byte] = length >>> (24 - 8 * byte);
}

export function envelopeOf(message: Uint8Array, flags = 0): Uint8Array<ArrayBuffer> {
  const envelope = smallBytes(envelopeHeadBytes + message.length);
  writeEnvelopeHead(envelope, message.length, flags);
  envelope.set(message, envelopeHeadBytes);
  return envelope;
}

/** Appends `flag2` in the space that `EnvelopeWriter` reserves for it. Invalidates the original envelope. */
export function withFlag2(envelope: Uint8Array): Uint8Array {
  const flagged = new Uint8Array(envelope.buffer, envelope.byteOffset, envelope.length + flag2.length);
  flagged.set(flag2, envelope.length);
  writeEnvelopeHead(flagged, flagged.length - envelopeHeadBytes);
  return flagged;
}

export class EnvelopeWriter {
  readonly envelope: Uint8Array;
  /** The write offset. */
  at = envelopeHeadBytes;

  /** Allocates for a message of at most `bytesMax` bytes. `allocate` may return more than it is asked for. */
  constructor(bytesMax: number, allocate: (length: number) => Uint8Array = (length) => new Uint8Array(length)) {
    this.envelope = allocate(envelopeHeadBytes + bytesMax + flag2.length);
  }

  /** Writes the header and returns the envelope, trimmed to its length. */
  finish(): Uint8Array {
    writeEnvelopeHead(this.envelope, this.at - envelopeHeadBytes);
    return this.envelope.subarray(0, this.at);
  }

  /** Writes a tag and a varint: the field's value, or its length. */
  tag(tag: number, value: number): void {
    this.envelope[this.at++] = tag;
    let rest = value;
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.envelope[this.at++] = (rest % 128) | 128;
    this.envelope[this.at++] = rest;
  }

  bytes(bytes: Uint8Array): void {
    this.envelope.set(bytes, this.at);
    this.at += bytes.length;
  }

  /** Writes a digest as field 1. */
  digest(digest: Digest): void {
    this.tag(tags.bytes1, digestLength(digest));
    if (digest.size > 0) this.tag(tags.number1, digest.size);
    this.tag(tags.bytes2, hashLength);
    this.bytes(digest.hash);
  }
}

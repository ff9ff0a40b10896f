// Small blobs in the form in which they travel: the envelope of one BatchWrite. Their bytes are read directly into
// their places in the envelope, in whatever thread, so that they are not copied again on the way to the socket.

import type { NamedBlob } from '../../base/blob-store.js';
import { type Digest, hashLength } from '../../base/digest.js';
import {
  digestLength,
  EnvelopeWriter,
  envelopeHeadBytes,
  fieldLength,
  flag2,
  tags,
  withFlag2,
} from '../../base/envelope.js';

export interface BlobPack {
  readonly digests: readonly Digest[];
  /** An envelope with a `BatchWriteRequest` of these blobs, in this order. */
  readonly envelope: Uint8Array;
}

/** The most bytes that an item has in front of the blob's own, whatever their number. */
const headBytesMax = 24 + hashLength;

/** Fills an envelope blob by blob: take `room`, read the bytes into it, then `add` the digest that they turned out to have. */
export class BlobPacker {
  readonly #writer: EnvelopeWriter;

  /** Has room for `count` blobs of `bytes` bytes together. `spare` is the memory of an earlier packer. */
  constructor(count: number, bytes: number, spare?: ArrayBuffer) {
    this.#writer = new EnvelopeWriter(count * headBytesMax + bytes + 1, spare);
  }

  /** Room for a blob's bytes and one more, which shows if the blob is longer than expected; undefined if the envelope is full. */
  room(size: number): Uint8Array | undefined {
    const { envelope, at } = this.#writer;
    const start = at + itemBytes(size) - size;
    return start + size + flag2.length <= envelope.length ? envelope.subarray(start, start + size + 1) : undefined;
  }

  /** Adds the blob whose bytes are in the room taken last. */
  add(digest: Digest): void {
    writeHead(this.#writer, digest, digest.size);
    this.#writer.at += digest.size;
  }

  /** The envelope of what was added. */
  finish(): Uint8Array {
    return this.#writer.finish();
  }
}

/** Writes what comes before a blob's bytes. If their number is not what the digest says, the server refuses them. */
function writeHead(writer: EnvelopeWriter, digest: Digest, bytes: number): void {
  writer.tag(tags.bytes1, contentBytes(digest.size, bytes));
  writer.digest(digest);
  writer.tag(tags.bytes2, bytes);
}

/** Length of a blob's item within its message. */
function itemBytes(size: number, bytes = size): number {
  return fieldLength(contentBytes(size, bytes));
}

function contentBytes(size: number, bytes: number): number {
  return fieldLength(digestLength({ size })) + fieldLength(bytes);
}

export function packBlobs(blobs: readonly NamedBlob[]): BlobPack {
  let length = 0;
  for (const { digest, bytes } of blobs) length += itemBytes(digest.size, bytes.length);
  const writer = new EnvelopeWriter(length);
  for (const { digest, bytes } of blobs) {
    writeHead(writer, digest, bytes.length);
    writer.bytes(bytes);
  }
  return { digests: blobs.map(({ digest }) => digest), envelope: writer.finish() };
}

/** A pack of the same blobs that has them stored as parts. It takes over the memory of the other. */
export function packedParts({ digests, envelope }: BlobPack): BlobPack {
  return { digests, envelope: withFlag2(envelope) };
}

/** A pack of some of the blobs, named by their indexes in ascending order. */
export function selectBlobs({ digests, envelope }: BlobPack, indexes: readonly number[]): BlobPack {
  const selected = indexes.map((index) => digests[index]!);
  const writer = new EnvelopeWriter(selected.reduce((sum, { size }) => sum + itemBytes(size), 0));
  let at = envelopeHeadBytes;
  let next = 0;
  for (const [index, { size }] of digests.entries()) {
    const end = at + itemBytes(size);
    if (index === indexes[next]) {
      writer.bytes(envelope.subarray(at, end));
      next++;
    }
    at = end;
  }
  return { digests: selected, envelope: writer.finish() };
}

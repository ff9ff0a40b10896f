// Small blobs in wire format: the envelope of one BatchWrite request. Any thread can read blob content directly into
// the envelope, which avoids another copy before the socket.

import { type Digest, hashLength } from '../../base/digest.js';
import {
  digestLength,
  EnvelopeWriter,
  envelopeHeadBytes,
  fieldLength,
  flag2,
  tags,
  withFlag2,
} from '../../base/network/envelope.js';
import type { NamedBlob } from '../../base/store/blob-store.js';

export interface BlobPack {
  readonly digests: readonly Digest[];
  /** A `BatchWriteRequest` with these blobs, in this order. */
  readonly envelope: Uint8Array;
}

/** The maximum size of an item's header, for any blob size. */
const headBytesMax = 24 + hashLength;

/** Fills an envelope one blob at a time: call `reserve`, read the content into the result, then `add` its digest. */
export class BlobPacker {
  readonly #writer: EnvelopeWriter;

  /** Allocates space for `count` blobs totalling `bytes`. `reusable` is the buffer of an earlier packer. */
  constructor(count: number, bytes: number, reusable?: ArrayBuffer) {
    this.#writer = new EnvelopeWriter(count * headBytesMax + bytes + 1, (length) =>
      reusable !== undefined && reusable.byteLength >= length ? new Uint8Array(reusable) : new Uint8Array(length),
    );
  }

  /** Returns space for a blob plus one byte, to detect overlong content. Undefined if the envelope is full. */
  reserve(size: number): Uint8Array | undefined {
    const { envelope, at } = this.#writer;
    const start = at + itemBytes(size) - size;
    return start + size + flag2.length <= envelope.length ? envelope.subarray(start, start + size + 1) : undefined;
  }

  /** Commits the blob that was read into the most recently reserved space. */
  add(digest: Digest): void {
    writeHead(this.#writer, digest, digest.size);
    this.#writer.at += digest.size;
  }

  finish(): Uint8Array {
    return this.#writer.finish();
  }
}

/** Writes an item's header. The server rejects the item if `bytes` differs from the digest's size. */
function writeHead(writer: EnvelopeWriter, digest: Digest, bytes: number): void {
  writer.tag(tags.bytes1, contentBytes(digest.size, bytes));
  writer.digest(digest);
  writer.tag(tags.bytes2, bytes);
}

function itemBytes(size: number, bytes = size): number {
  return fieldLength(contentBytes(size, bytes));
}

function contentBytes(size: number, bytes: number): number {
  return fieldLength(digestLength({ size })) + fieldLength(bytes);
}

export function packBlobs(blobs: readonly NamedBlob[], allocate?: (length: number) => Uint8Array): BlobPack {
  let length = 0;
  for (const { digest, bytes } of blobs) length += itemBytes(digest.size, bytes.length);
  const writer = new EnvelopeWriter(length, allocate);
  for (const { digest, bytes } of blobs) {
    writeHead(writer, digest, bytes.length);
    writer.bytes(bytes);
  }
  return { digests: blobs.map(({ digest }) => digest), envelope: writer.finish() };
}

/** Marks the pack's blobs as collectable. Reuses the buffer, so the original pack must not be used afterwards. */
export function asCollectable({ digests, envelope }: BlobPack): BlobPack {
  return { digests, envelope: withFlag2(envelope) };
}

/** Returns a pack with the blobs at `indexes`, which must be ascending. */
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

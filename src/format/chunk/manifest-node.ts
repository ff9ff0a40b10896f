// The encoding of manifest nodes (docs/reference/formats.md). Leaves list chunks; branches list nodes of the level
// below, each with its byte and chunk count. The encoding of a chunk list is canonical: every node but the last of its
// level has `manifestRowsCountMax` rows. `decodeManifestNode` accepts only what `encodeLeaf` and `encodeBranch` write;
// `ManifestReader` checks each child against its parent.

import { type BlobHash, hashLength, toDigest, toHash } from '../../base/digest.js';
import { type CairnError, damagedContent } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { smallBytes } from '../../base/memory/small-bytes.js';
import type { Chunk } from './chunk.js';

export interface ManifestChild {
  readonly node: BlobHash;
  /** File bytes in the subtree. */
  readonly bytes: number;
  /** Chunks in the subtree. */
  readonly chunkCount: number;
}

export type ManifestNode = { readonly bytes: number; readonly chunkCount: number } & (
  | { readonly level: 0; readonly chunks: readonly Chunk[] }
  | { readonly level: number; readonly children: readonly ManifestChild[] }
);

/** `CMAN` in ASCII. */
const magic = 0x4e414d43;
const version = 1;
const headBytes = 24;
const chunkRowBytes = 2 * hashLength + 8;
const childRowBytes = hashLength + 16;

export function encodeLeaf(chunks: readonly Chunk[]): Uint8Array {
  const writer = new NodeWriter(0, chunks.length, chunkRowBytes);
  for (const { digest, sha256 } of chunks) {
    writer.bytes(digest.hash);
    writer.bytes(sha256);
    writer.number(digest.size);
  }
  return writer.finish(
    sumOf(chunks, ({ digest }) => digest.size),
    chunks.length,
  );
}

/** `level` is 1 or more. */
export function encodeBranch(level: number, children: readonly ManifestChild[]): Uint8Array {
  const writer = new NodeWriter(level, children.length, childRowBytes);
  for (const { node, bytes, chunkCount } of children) {
    writer.bytes(node);
    writer.number(bytes);
    writer.number(chunkCount);
  }
  return writer.finish(
    sumOf(children, (child) => child.bytes),
    sumOf(children, (child) => child.chunkCount),
  );
}

export function sumOf<T>(items: readonly T[], value: (item: T) => number): number {
  return items.reduce((sum, item) => sum + value(item), 0);
}

/** Throws `corrupt` unless the bytes are a valid node. The hashes in the result are views of `source`. */
export function decodeManifestNode(source: Uint8Array): ManifestNode {
  const node = new EncodedNode(source);
  const { level, rows: length, bytes, chunkCount } = node;
  return level === 0
    ? { level: 0, bytes, chunkCount, chunks: Array.from({ length }, (_, row) => node.chunk(row)) }
    : { level, bytes, chunkCount, children: Array.from({ length }, (_, row) => node.child(row)) };
}

class NodeWriter {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = headBytes;

  constructor(level: number, rows: number, rowBytes: number) {
    this.#bytes = smallBytes(headBytes + rows * rowBytes);
    this.#view = new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.length);
    this.#view.setUint32(0, magic, true);
    this.#view.setUint8(4, version);
    this.#view.setUint8(5, level);
    this.#view.setUint16(6, rows, true);
  }

  bytes(value: Uint8Array): void {
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
  }

  number(value: number): void {
    this.#put(this.#at, value);
    this.#at += 8;
  }

  finish(bytes: number, chunkCount: number): Uint8Array {
    this.#put(8, bytes);
    this.#put(16, chunkCount);
    return this.#bytes;
  }

  #put(at: number, value: number): void {
    this.#view.setUint32(at, value % 2 ** 32, true);
    this.#view.setUint32(at + 4, Math.floor(value / 2 ** 32), true);
  }
}

/** Rows between the offsets that an `EncodedNode` keeps. */
const strideRows = 16;

/** A node that is read in place, without an object for each row. */
export class EncodedNode {
  readonly level: number;
  readonly rows: number;
  /** File bytes in the subtree. */
  readonly bytes: number;
  readonly chunkCount: number;
  readonly #view: DataView;
  readonly #rowBytes: number;
  /** The position of the first row's size. */
  readonly #sizesAt: number;
  /** A sparse index: the offset in the subtree after each `strideRows` rows. */
  readonly #offsets: number[] = [];

  /** Throws `corrupt` unless the bytes are a valid node. They must not change while it is in use. */
  constructor(readonly source: Uint8Array) {
    this.#view = new DataView(source.buffer, source.byteOffset, source.length);
    if (source.length < headBytes || this.#view.getUint32(0, true) !== magic) throw invalid('its header is missing');
    if (this.#view.getUint8(4) !== version) throw invalid(`version ${this.#view.getUint8(4)} is unknown`);
    this.level = this.#view.getUint8(5);
    this.rows = this.#view.getUint16(6, true);
    this.#rowBytes = this.level === 0 ? chunkRowBytes : childRowBytes;
    this.#sizesAt = headBytes + (this.level === 0 ? 2 : 1) * hashLength;
    if (this.rows > protocolLimits.manifestRowsCountMax || this.level >= protocolLimits.manifestHeightMax) {
      throw invalid('it is too large');
    }
    if (source.length !== headBytes + this.rows * this.#rowBytes) throw invalid('its length is wrong');
    if (this.level > 0 && this.rows === 0) throw invalid('a branch has no children');
    this.bytes = this.#number(8);
    this.chunkCount = this.#number(16);
    if (!Number.isSafeInteger(this.bytes) || !Number.isSafeInteger(this.chunkCount))
      throw invalid('a number is too large');
    this.#checkAndIndexRows();
  }

  #checkAndIndexRows(): void {
    const { level, rows } = this;
    const full = protocolLimits.manifestRowsCountMax ** level;
    let bytes = 0;
    let chunkCount = 0;
    for (let row = 0; row < rows; row++) {
      if (row > 0 && row % strideRows === 0) this.#offsets.push(bytes);
      const size = this.bytesOf(row);
      const count = level === 0 ? 1 : this.#chunkCountOf(row);
      if (level === 0 && size === 0) throw invalid('a chunk is empty');
      if (count > full || count < (row === rows - 1 ? 1 : full))
        throw invalid('a child has the wrong number of chunks');
      bytes += size;
      chunkCount += count;
    }
    if (bytes !== this.bytes || chunkCount !== this.chunkCount) throw invalid('its totals do not match its rows');
  }

  /** A row at or shortly before this position in the subtree, with its offset. */
  seek(position: number): { readonly row: number; readonly offset: number } {
    const offsets = this.#offsets;
    let strides = 0;
    while (strides < offsets.length && offsets[strides]! <= position) strides++;
    return { row: strides * strideRows, offset: strides === 0 ? 0 : offsets[strides - 1]! };
  }

  /** The file bytes in a row's chunk or child. */
  bytesOf(row: number): number {
    return this.#number(this.#sizesAt + row * this.#rowBytes);
  }

  /** The hash of a row's chunk or child, as a view of the source. */
  hashOf(row: number): BlobHash {
    const at = headBytes + row * this.#rowBytes;
    return toHash(this.source.subarray(at, at + hashLength));
  }

  chunk(row: number): Chunk {
    const at = headBytes + row * chunkRowBytes + hashLength;
    return { digest: toDigest(this.hashOf(row), this.bytesOf(row)), sha256: this.source.subarray(at, at + hashLength) };
  }

  child(row: number): ManifestChild {
    return { node: this.hashOf(row), bytes: this.bytesOf(row), chunkCount: this.#chunkCountOf(row) };
  }

  #chunkCountOf(row: number): number {
    return this.#number(this.#sizesAt + row * childRowBytes + 8);
  }

  #number(at: number): number {
    return this.#view.getUint32(at, true) + this.#view.getUint32(at + 4, true) * 2 ** 32;
  }
}

function invalid(reason: string): CairnError {
  return damagedContent(`invalid manifest node: ${reason}`);
}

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
  const reader = new NodeReader(source);
  const { level, rows } = reader;
  const bytes = reader.number(8);
  const chunkCount = reader.number(16);
  const node: ManifestNode =
    level === 0
      ? { level: 0, bytes, chunkCount, chunks: Array.from({ length: rows }, (_, row) => reader.chunk(row)) }
      : { level, bytes, chunkCount, children: Array.from({ length: rows }, (_, row) => reader.child(row)) };
  if (bytes !== bytesOf(node) || chunkCount !== countOf(node)) throw reader.failure('its totals do not match its rows');
  if (!isFilled(node)) throw reader.failure('a child has the wrong number of chunks');
  return node;
}

/** Whether all children but the last are full. */
function isFilled(node: ManifestNode): boolean {
  if ('chunks' in node) return true;
  const full = protocolLimits.manifestRowsCountMax ** node.level;
  const last = node.children.at(-1)!.chunkCount;
  return node.children.slice(0, -1).every((child) => child.chunkCount === full) && last >= 1 && last <= full;
}

function bytesOf(node: ManifestNode): number {
  return 'chunks' in node
    ? sumOf(node.chunks, ({ digest }) => digest.size)
    : sumOf(node.children, (child) => child.bytes);
}

function countOf(node: ManifestNode): number {
  return 'chunks' in node ? node.chunks.length : sumOf(node.children, (child) => child.chunkCount);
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

class NodeReader {
  readonly level: number;
  readonly rows: number;
  readonly #source: Uint8Array;
  readonly #view: DataView;

  constructor(source: Uint8Array) {
    this.#source = source;
    this.#view = new DataView(source.buffer, source.byteOffset, source.length);
    if (source.length < headBytes || this.#view.getUint32(0, true) !== magic)
      throw this.failure('its header is missing');
    if (this.#view.getUint8(4) !== version) throw this.failure(`version ${this.#view.getUint8(4)} is unknown`);
    this.level = this.#view.getUint8(5);
    this.rows = this.#view.getUint16(6, true);
    const rowBytes = this.level === 0 ? chunkRowBytes : childRowBytes;
    if (this.rows > protocolLimits.manifestRowsCountMax || this.level >= protocolLimits.manifestHeightMax) {
      throw this.failure('it is too large');
    }
    if (source.length !== headBytes + this.rows * rowBytes) throw this.failure('its length is wrong');
    if (this.level > 0 && this.rows === 0) throw this.failure('a branch has no children');
  }

  chunk(row: number): Chunk {
    const at = headBytes + row * chunkRowBytes;
    const size = this.number(at + 2 * hashLength);
    if (size === 0) throw this.failure('a chunk is empty');
    const digest = toDigest(toHash(this.#source.subarray(at, at + hashLength)), size);
    return { digest, sha256: this.#source.subarray(at + hashLength, at + 2 * hashLength) };
  }

  child(row: number): ManifestChild {
    const at = headBytes + row * childRowBytes;
    const node = toHash(this.#source.subarray(at, at + hashLength));
    return { node, bytes: this.number(at + hashLength), chunkCount: this.number(at + hashLength + 8) };
  }

  number(at: number): number {
    const value = this.#view.getUint32(at, true) + this.#view.getUint32(at + 4, true) * 2 ** 32;
    if (!Number.isSafeInteger(value)) throw this.failure('a number is too large');
    return value;
  }

  failure(reason: string): CairnError {
    return damagedContent(`invalid manifest node: ${reason}`);
  }
}

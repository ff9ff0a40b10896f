// The latest pieces of streams, in memory. Nearly all readers want those, and each of them is read from a store at most once. The bytes
// lie in blocks, which readers share: one that stalls holds a block, and not the piece.

import { concatBytes } from '../../base/bytes.js';
import { limits } from '../../base/limits.js';
import type { StreamPiece } from './stream-rows.js';

interface RecentPiece extends StreamPiece {
  readonly id: string;
  readonly blocks: readonly Uint8Array[];
  /** Bytes that it takes, about. */
  readonly memory: number;
}

const blockBytes = limits.followedBytesMax;

export class RecentPieces {
  /** Of each stream in order, each behind the one before it. */
  readonly #ofStream = new Map<string, RecentPiece[]>();
  /** Those of all streams, the oldest first. */
  readonly #all = new Set<RecentPiece>();
  #memory = 0;

  /** Does nothing with a piece that does not lie behind all others of its stream. */
  add(id: string, piece: StreamPiece, bytes: Uint8Array): void {
    const pieces = this.#ofStream.get(id) ?? [];
    if (piece.start < (pieces.at(-1)?.end ?? 0)) return;
    const memory = bytes.length + (1 + piece.marks.length) * limits.streamRecordHeadBytes;
    const recent = { ...piece, id, blocks: blocksOf(bytes), memory };
    this.#ofStream.set(id, pieces);
    pieces.push(recent);
    this.#all.add(recent);
    this.#memory += memory;
    for (const oldest of this.#all) {
      if (this.#memory <= limits.recentPiecesBytesMax) break;
      this.#drop(oldest);
    }
  }

  /** The piece that has the byte at this offset. */
  find(id: string, offset: number): RecentPiece | undefined {
    const pieces = this.#ofStream.get(id) ?? [];
    let [low, high] = [0, pieces.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (pieces[middle]!.end <= offset) low = middle + 1;
      else high = middle;
    }
    const found = pieces[low];
    return found !== undefined && found.start <= offset ? found : undefined;
  }

  /** The bytes from `start` to `end`, if one piece has them all. They must not be changed. */
  read(id: string, start: number, end: number): Uint8Array | undefined {
    const piece = this.find(id, start);
    if (piece === undefined || piece.end < end) return undefined;
    const [first, last] = [start - piece.start, end - piece.start];
    const parts: Uint8Array[] = [];
    for (let at = Math.floor(first / blockBytes); at * blockBytes < last; at++) {
      const begin = at * blockBytes;
      parts.push(piece.blocks[at]!.subarray(Math.max(0, first - begin), last - begin));
    }
    return concatBytes(parts);
  }

  #drop(oldest: RecentPiece): void {
    this.#all.delete(oldest);
    this.#memory -= oldest.memory;
    const pieces = this.#ofStream.get(oldest.id)!;
    pieces.shift();
    if (pieces.length === 0) this.#ofStream.delete(oldest.id);
  }
}

/** Copies, since a short record may be a part of a long message, all of which it would keep in memory. */
function blocksOf(bytes: Uint8Array): Uint8Array[] {
  const count = Math.ceil(bytes.length / blockBytes);
  return Array.from(
    { length: count },
    (_, at) => new Uint8Array(bytes.subarray(at * blockBytes, (at + 1) * blockBytes)),
  );
}

// A FIFO cache of the latest pieces of streams, which nearly all readers want. Pieces are split into shared blocks, so
// that a stalled reader pins one block rather than a whole piece.

import { concatBytes } from '../../base/bytes.js';
import { streamLimits } from '../../base/limits/stream.js';
import { mib } from '../../base/units.js';
import type { StreamPiece } from './stream-rows.js';

/** Size of the cache of the newest pieces of all streams, which most readers want. */
export const recentPiecesBytesMax = 64 * mib;

interface RecentPiece extends StreamPiece {
  readonly id: string;
  readonly blocks: readonly Uint8Array[];
  /** Approximate memory use in bytes. */
  readonly memory: number;
}

const blockBytes = streamLimits.followedBytesMax;

export class RecentPieces {
  /** The pieces of each stream, sorted by offset and not overlapping. */
  readonly #ofStream = new Map<string, RecentPiece[]>();
  /** The pieces of all streams, oldest first. */
  readonly #all = new Set<RecentPiece>();
  #memory = 0;

  /** Ignores a piece that starts before the end of the stream's last cached piece. */
  add(id: string, piece: StreamPiece, bytes: Uint8Array): void {
    const pieces = this.#ofStream.get(id) ?? [];
    if (piece.start < (pieces.at(-1)?.end ?? 0)) return;
    const memory = bytes.length + (1 + piece.marks.length) * streamLimits.streamRecordHeadBytes;
    const recent = { ...piece, id, blocks: blocksOf(bytes), memory };
    this.#ofStream.set(id, pieces);
    pieces.push(recent);
    this.#all.add(recent);
    this.#memory += memory;
    for (const oldest of this.#all) {
      if (this.#memory <= recentPiecesBytesMax) break;
      this.#drop(oldest);
    }
  }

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

  /** Returns [`start`, `end`) if one piece contains it. The caller must not modify the bytes. */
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

/** Copies, because a view of a short record could keep a large message buffer alive. */
function blocksOf(bytes: Uint8Array): Uint8Array[] {
  const count = Math.ceil(bytes.length / blockBytes);
  return Array.from(
    { length: count },
    (_, at) => new Uint8Array(bytes.subarray(at * blockBytes, (at + 1) * blockBytes)),
  );
}

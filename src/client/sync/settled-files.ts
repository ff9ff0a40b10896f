// The files of a sync or checkout that need no more work, in columns. As objects they would take five times the memory.

import { hashLength, toDigest, toHash } from '../../base/digest.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import type { FileStats } from '../local/file-stats.js';
import type { StatCacheEntry } from './stat-cache.js';

const filesPerBlock = 1024;
const numbersPerFile = 7;
const flags = { executable: 1, readonly: 2, reliable: 4 } as const;

interface Block {
  readonly numbers: Float64Array;
  readonly hashes: Uint8Array;
}

export class SettledFiles {
  readonly #paths: string[] = [];
  readonly #blocks: Block[] = [];

  /** Returns the file's index. `stats` has the size and the mode of the item. */
  add({ path, digest, executable, readonly, modifiedAt }: FileItem, stats: FileStats, isReliable: boolean): number {
    const index = this.#paths.push(path) - 1;
    const at = index % filesPerBlock;
    if (at === 0) {
      const numbers = new Float64Array(numbersPerFile * filesPerBlock);
      this.#blocks.push({ numbers, hashes: new Uint8Array(hashLength * filesPerBlock) });
    }
    const { numbers, hashes } = this.#blocks.at(-1)!;
    const mark =
      (executable ? flags.executable : 0) | (readonly ? flags.readonly : 0) | (isReliable ? flags.reliable : 0);
    const { mtime, ctime, inode, device } = stats;
    numbers.set([digest.size, mtime, ctime, inode, device, modifiedAt ?? Number.NaN, mark], numbersPerFile * at);
    hashes.set(digest.hash, hashLength * at);
    return index;
  }

  pathOf(index: number): string {
    return this.#paths[index]!;
  }

  sizeOf(index: number): number {
    return this.#blockOf(index).numbers[numbersPerFile * (index % filesPerBlock)]!;
  }

  entry(index: number): StatCacheEntry {
    const [{ numbers, hashes }, at] = [this.#blockOf(index), index % filesPerBlock];
    const number = (column: number) => numbers[numbersPerFile * at + column]!;
    const [size, time, mark] = [number(0), number(5), number(6)];
    const [executable, readonly] = [(mark & flags.executable) !== 0, (mark & flags.readonly) !== 0];
    const digest = toDigest(toHash(hashes.subarray(hashLength * at, hashLength * (at + 1))), size);
    const modifiedAt = Number.isNaN(time) ? undefined : time;
    return {
      item: { kind: 'file', path: this.#paths[index]!, digest, executable, readonly, modifiedAt },
      stats: { size, mtime: number(1), ctime: number(2), inode: number(3), device: number(4), executable, readonly },
      isReliable: (mark & flags.reliable) !== 0,
    };
  }

  #blockOf(index: number): Block {
    return this.#blocks[Math.floor(index / filesPerBlock)]!;
  }
}

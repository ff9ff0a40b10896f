// Reads the blocks of one sorted run with range requests, and verifies them.

import { errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import {
  type CoveredObject,
  coverageName,
  decodeBlock,
  decodeCoverage,
  decodeOffsets,
  fileName,
  offsetsBytes,
  type RunRow,
  retag,
} from '../format/sorted-run.js';
import { type PartitionRange, rescale } from './partitions.js';

export interface RunReaderDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly signal: AbortSignal;
  /** Awaited before a read fails with `corrupt`. */
  readonly onDamaged: (run: RunRow, error: unknown) => Promise<void>;
}

export class RunReader {
  readonly entriesCount: number;
  readonly #offsets = new Map<number, Promise<Uint32Array>>();

  private constructor(
    private readonly deps: RunReaderDeps,
    readonly row: RunRow,
    readonly covered: readonly CoveredObject[],
  ) {
    this.entriesCount = countEntries(covered);
  }

  /** Omits the runs that are missing or damaged. */
  static async openAll(deps: RunReaderDeps, rows: readonly RunRow[]): Promise<RunReader[]> {
    const open = async (row: RunRow) => {
      const read = async () => decodeCoverage(row, await deps.objects.get(coverageName(row), undefined, deps));
      try {
        return [new RunReader(deps, row, await readIntact(deps, row, read))];
      } catch (error) {
        if (errorCode(error) !== 'corrupt') throw error;
        return [];
      }
    };
    return (await Promise.all(rows.map(open))).flat();
  }

  /** The blocks that overlap the range. Their entries get the tag that `tags` has for each covered object. */
  async read(range: PartitionRange, tags: readonly number[]): Promise<Buffer[]> {
    const { filesCount, blocksPerFile } = this.row;
    const { start, end } = rescale(range, filesCount * blocksPerFile);
    const blocks: Buffer[] = [];
    for (let file = Math.floor(start / blocksPerFile); file * blocksPerFile < end; file++) {
      const first = file * blocksPerFile;
      const read = () => this.#readBlocks(file, Math.max(0, start - first), Math.min(blocksPerFile, end - first));
      for (const block of await readIntact(this.deps, this.row, read)) blocks.push(retag(block, tags));
    }
    return blocks;
  }

  /** Reads one file, and returns the bytes of its blocks. */
  async verifyFile(file: number): Promise<number> {
    const blocks = await readIntact(this.deps, this.row, () => this.#readBlocks(file, 0, this.row.blocksPerFile));
    return blocks.reduce((sum, { length }) => sum + length, 0);
  }

  async #readBlocks(file: number, start: number, end: number): Promise<Buffer[]> {
    const name = fileName(this.row, file);
    const offsets = await this.#offsetsOf(file);
    const base = offsets[start]!;
    const bytes = await this.deps.objects.get(name, { start: base, end: offsets[end]! }, this.deps);
    return Array.from({ length: end - start }, (_, i) =>
      decodeBlock(name, start + i, bytes?.subarray(offsets[start + i]! - base, offsets[start + i + 1]! - base)),
    );
  }

  #offsetsOf(file: number): Promise<Uint32Array> {
    let offsets = this.#offsets.get(file);
    if (offsets === undefined) {
      const name = fileName(this.row, file);
      const range = { start: 0, end: offsetsBytes(this.row.blocksPerFile) };
      offsets = this.deps.objects.get(name, range, this.deps).then((bytes) => decodeOffsets(name, bytes));
      offsets.catch(() => this.#offsets.delete(file));
      this.#offsets.set(file, offsets);
    }
    return offsets;
  }
}

/** Maps each covered object to one run that has it. Two coordinators may briefly have covered the same objects. */
export function coverageOf(runs: readonly RunReader[]): Map<string, { readonly run: RunReader; readonly at: number }> {
  return new Map(runs.flatMap((run) => run.covered.map(({ name }, at) => [name, { run, at }] as const)));
}

export function countEntries(objects: readonly CoveredObject[]): number {
  return objects.reduce((sum, { count }) => sum + count, 0);
}

/** Retries after damage, which may have happened in transit. */
async function readIntact<T>({ onDamaged }: RunReaderDeps, run: RunRow, read: () => Promise<T>): Promise<T> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await read();
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      if (attempts < bucketLimits.bucketDamagedAttemptsCount) continue;
      await onDamaged(run, error);
      throw error;
    }
  }
}

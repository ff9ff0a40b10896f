// Plans a file's delta in one pass over the target. A chunk that the base has stored is reused. Each run of other chunks, a
// gap, is cut into transfer chunks, which are then compared with those of the base's spare chunks alone.

import { transferLimits } from '../../base/limits/transfer.js';
import type { ByteRange } from '../../base/range.js';
import { ChunkList, ChunkLister, encodeRow } from './chunk-list.js';
import { appendStep, BaseIndex, type Step } from './plan-delta.js';

/** A sample of ranges has this many windows, and at most one byte in `ratioMin`. */
const rangeSample = { windowsCountMin: 8, windowsCountMax: 256, ratioMin: 32 };
/** The ranges are listed if the gaps have one chunk of the sample for this many windows. Equal chunks each count. */
const windowsPerMatchMax = 8;

/** Returns windows that are spread evenly over the ranges, or none if the ranges are too short to need a sample. */
export function sampleOf(ranges: readonly ByteRange[], averageBytes: number): ByteRange[] {
  const bytes = ranges.reduce((sum, { start, end }) => sum + end - start, 0);
  const windowBytes = transferLimits.sampleWindowChunksCount * averageBytes;
  const strideBytes = Math.max(rangeSample.ratioMin * windowBytes, Math.floor(bytes / rangeSample.windowsCountMax));
  if (bytes < rangeSample.windowsCountMin * strideBytes) return [];
  const windows: ByteRange[] = [];
  let skippedBytes = Math.floor(strideBytes / 2);
  for (const { start, end } of ranges) {
    let at = start + skippedBytes;
    for (; at < end; at += strideBytes) windows.push({ start: at, end: Math.min(at + windowBytes, end) });
    skippedBytes = at - end;
  }
  return windows;
}

/** Call `add` for each chunk of the target, then `rangesToList`, and then `plan`. */
export class FileComparison {
  readonly #index: BaseIndex;
  /** The target in order: a gap's list, or the index of a stored chunk. */
  readonly #parts: (ChunkList | number)[] = [];
  #gap: ChunkLister | undefined;
  #bytes = 0;
  #reusedBytes = 0;
  #next = 0;

  /** `stored` is empty if the base is stored whole. */
  constructor(
    private readonly stored: ChunkList,
    private readonly baseBytes: number,
    private readonly averageBytes: number,
  ) {
    this.#index = new BaseIndex(stored);
  }

  get gapBytes(): number {
    return this.#bytes - this.#reusedBytes;
  }

  add(chunk: Uint8Array, hash: Uint8Array): void {
    const row = new ChunkList(encodeRow(chunk.length, hash));
    const found = this.#index.find(row, 0, this.#next);
    this.#bytes += chunk.length;
    if (found === undefined || !this.#mayCopy(this.#reusedBytes + chunk.length)) {
      this.#gap ??= new ChunkLister(this.averageBytes);
      this.#gap.push(chunk);
      return;
    }
    this.#endGap();
    this.#parts.push(found);
    this.#reusedBytes += chunk.length;
    this.#next = found + 1;
  }

  /**
   * One copy of each intact chunk that the base has more often than the target, or twice in a row, as it has empty space.
   * Each of these two kinds is limited to `deltaRatioMax` times the size of the gaps.
   */
  rangesToList(): ByteRange[] {
    const { stored } = this;
    const bytesMax = this.gapBytes * transferLimits.deltaRatioMax;
    if (stored.count === 0) return [{ start: 0, end: Math.min(this.baseBytes, bytesMax) }];
    const spareCounts = this.#spareCounts();
    const listedBytes = { run: 0, single: 0 };
    const ranges: ByteRange[] = [];
    for (const [chunk, count] of spareCounts.entries()) {
      const kind = count === Infinity ? 'run' : 'single';
      if (count <= 0 || listedBytes[kind] >= bytesMax || stored.isLost(chunk)) continue;
      const [start, length] = [this.#index.startOf(chunk), stored.lengthOf(chunk)];
      ranges.push({ start: ranges.at(-1)?.end === start ? ranges.pop()!.start : start, end: start + length });
      listedBytes[kind] += length;
    }
    return ranges;
  }

  /** For the first of equal chunks, how many of them the target leaves unused. Infinity for the chunk of a run. */
  #spareCounts(): Float32Array {
    const { stored } = this;
    const counts = new Float32Array(stored.count);
    for (let chunk = 0; chunk < stored.count; chunk++) {
      const isRun = chunk > 0 && stored.isSameChunk(chunk - 1, stored, chunk);
      counts[this.#index.find(stored, chunk)!]! += isRun ? Infinity : 1;
    }
    for (const part of this.#parts) if (typeof part === 'number') counts[this.#index.find(stored, part)!]!--;
    return counts;
  }

  /** Whether the gaps have enough chunks of a sample to justify listing all ranges. */
  resembles(sample: ChunkList, windowsCount: number): boolean {
    this.#endGap();
    const index = new BaseIndex(sample);
    const matches = new Set<number | undefined>();
    for (const gap of this.#parts.filter((part) => typeof part !== 'number')) {
      for (let chunk = 0; chunk < gap.count; chunk++) matches.add(index.find(gap, chunk));
    }
    let matchesCount = 0;
    for (let chunk = 0; chunk < sample.count; chunk++) if (matches.has(index.find(sample, chunk))) matchesCount++;
    return matchesCount * windowsPerMatchMax >= windowsCount;
  }

  /** `listed` has the transfer chunks of `ranges`. The plan stays within the limits of Assemble. */
  plan(ranges: readonly ByteRange[], listed: ChunkList): { steps: Step[]; copiedBytes: number } {
    this.#endGap();
    const index = new BaseIndex(listed, ranges);
    const steps: Step[] = [];
    let [start, next, copiedBytes] = [0, 0, this.#reusedBytes];
    for (const part of this.#parts) {
      if (typeof part === 'number') {
        const length = this.stored.lengthOf(part);
        appendStep(steps, { start, length, baseStart: this.#index.startOf(part), reusesChunks: true });
        start += length;
        continue;
      }
      for (let chunk = 0; chunk < part.count; start += part.lengthOf(chunk++)) {
        const length = part.lengthOf(chunk);
        const isLongEnough = length >= transferLimits.deltaCopyBytesMin || start + length === this.#bytes;
        const found = isLongEnough && this.#mayCopy(copiedBytes + length) ? index.find(part, chunk, next) : undefined;
        if (found !== undefined) [next, copiedBytes] = [found + 1, copiedBytes + length];
        appendStep(steps, { start, length, baseStart: found === undefined ? undefined : index.startOf(found) });
      }
    }
    return { steps, copiedBytes };
  }

  #mayCopy(bytes: number): boolean {
    return bytes <= transferLimits.deltaCopyFactorMax * this.baseBytes;
  }

  #endGap(): void {
    if (this.#gap !== undefined) this.#parts.push(this.#gap.finish());
    this.#gap = undefined;
  }
}

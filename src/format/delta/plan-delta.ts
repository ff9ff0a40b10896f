// Plans how to build a target from a base, given only their chunk lists. Uploads and downloads use the same plan: the
// receiver copies what its base has, and the rest is transferred. A plan always stays within the limits of Assemble.

import { transferLimits } from '../../base/limits/transfer.js';
import type { ByteRange } from '../../base/range.js';
import { mib } from '../../base/units.js';
import type { Chunk } from '../chunk/chunk.js';
import type { ChunkList } from './chunk-list.js';

/** Stored chunks are merged into steps of up to this size. Each step costs the server a walk of the manifest. */
const reusedStepBytesMax = 256 * mib;
/** How far beyond the expected place a repeated chunk is sought. */
const searchedChunksCountMax = 256;
/** At each end of a run of copies, about one stored chunk differs. */
const unsharedRunBytes = mib;

/** The next bytes of the target. */
export interface Step {
  /** The offset in the target. */
  readonly start: number;
  readonly length: number;
  /** The offset of the same bytes in the base; undefined if it lacks them. */
  readonly baseStart: number | undefined;
  /** The bytes are whole stored chunks of the base. */
  readonly reusesChunks?: true;
  /** For an upload without a base: the stored chunks that have the bytes. */
  readonly chunks?: readonly Chunk[];
}

/** Consecutive chunks of the target. */
export interface DeltaStep extends Step {
  /** The index of the first chunk in the target's list. */
  readonly chunk: number;
}

export interface Delta {
  /** They cover the target in order. None exceeds `deltaStepBytesMax`, unless it is a single chunk. */
  readonly steps: readonly DeltaStep[];
  readonly copiedBytes: number;
}

export function planDelta(base: ChunkList, target: ChunkList): Delta {
  const index = new BaseIndex(base);
  const steps: DeltaStep[] = [];
  let copiedBytes = 0;
  let next = 0;
  for (let chunk = 0, start = 0; chunk < target.count; start += target.lengthOf(chunk++)) {
    const length = target.lengthOf(chunk);
    const mayCopy = copiedBytes + length <= transferLimits.deltaCopyFactorMax * base.bytes;
    const found = mayCopy ? index.find(target, chunk, next) : undefined;
    if (found !== undefined) copiedBytes += length;
    next = (found ?? next) + 1;
    appendStep(steps, { chunk, start, length, baseStart: found === undefined ? undefined : index.startOf(found) });
  }
  return { steps, copiedBytes };
}

/** Whether reusing this many bytes justifies a delta, which costs more processor time than a plain transfer. */
export function isWorthADelta(reusedBytes: number, targetBytes: number): boolean {
  return reusedBytes > 0 && reusedBytes * transferLimits.deltaRatioMax >= targetBytes;
}

/**
 * Estimates the bytes of the stored chunks that the target and its base would have in common. A run of copies need not be
 * contiguous in the base: empty space is copied from one place again and again, whereas moved data has new chunks at its ends.
 */
export function sharedBytesOf(steps: readonly Step[]): number {
  let [sharedBytes, runBytes] = [0, 0];
  for (const { length, baseStart, reusesChunks } of steps) {
    runBytes = baseStart === undefined ? 0 : runBytes + length;
    sharedBytes += reusesChunks ? length : Math.max(0, Math.min(length, runBytes - unsharedRunBytes));
  }
  return sharedBytes;
}

/** Extends the last step if the new one continues it. */
export function appendStep<S extends Step>(steps: S[], step: S): void {
  const last = steps.at(-1);
  const continues =
    last !== undefined &&
    last.reusesChunks === step.reusesChunks &&
    last.length + step.length <= (step.reusesChunks ? reusedStepBytesMax : transferLimits.deltaStepBytesMax) &&
    step.baseStart === (last.baseStart === undefined ? undefined : last.baseStart + last.length);
  if (continues) steps[steps.length - 1] = { ...last, length: last.length + step.length };
  else steps.push(step);
}

/** An open-addressing hash table of the base's distinct chunks, in typed arrays. */
export class BaseIndex {
  /** A chunk's index plus one, or 0 for a free slot. */
  readonly #slots: Uint32Array;
  readonly #starts: Float64Array;

  /** `ranges` are the parts of the base that the list covers, if it does not cover all. */
  constructor(
    private readonly base: ChunkList,
    ranges: readonly ByteRange[] = [],
  ) {
    this.#slots = new Uint32Array(2 * base.count + 1);
    this.#starts = new Float64Array(base.count);
    for (let chunk = 0, range = 0, start = ranges[0]?.start ?? 0; chunk < base.count; start += base.lengthOf(chunk++)) {
      if (start === ranges[range]?.end) start = ranges[++range]!.start;
      this.#starts[chunk] = start;
      this.#slots[this.#slotOf(base, chunk)] ||= chunk + 1;
    }
  }

  /** Returns the index of an equal chunk. Trying `preferred` first keeps a run of identical chunks in one copy. */
  find(list: ChunkList, chunk: number, preferred = Infinity): number | undefined {
    if (preferred < this.base.count && this.base.isSameChunk(preferred, list, chunk)) return preferred;
    const entry = this.#slots[this.#slotOf(list, chunk)]!;
    if (entry === 0) return undefined;
    // Empty space after an edit is copied from its own place. The conversion of the base reads all that no copy covers.
    const end = entry <= preferred ? Math.min(this.base.count, preferred + searchedChunksCountMax) : 0;
    for (let later = preferred + 1; later < end; later++) if (this.base.isSameChunk(later, list, chunk)) return later;
    return entry - 1;
  }

  startOf(chunk: number): number {
    return this.#starts[chunk]!;
  }

  /** The slot that has an equal chunk, or else the free slot for it. */
  #slotOf(list: ChunkList, chunk: number): number {
    for (let slot = list.keyOf(chunk) % this.#slots.length; ; slot = (slot + 1) % this.#slots.length) {
      const entry = this.#slots[slot]!;
      if (entry === 0 || this.base.isSameChunk(entry - 1, list, chunk)) return slot;
    }
  }
}

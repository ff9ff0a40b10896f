// Replays the commit log one partition of the hashes at a time. A blob's row depends only on the entries with its hash,
// so this gives the same rows as a replay of whole objects. The entries of a partition come from the sorted runs, and
// from the other objects, whose entries are deferred in memory until then.

import { SingleFlight } from '../../../base/async/single-flight.js';
import { nextTurn } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { type Contents, decodeEntry, type Entry } from '../format/log-object.js';
import { type CoveredObject, tagEntries, taggedBytes, tagOf } from '../format/sorted-run.js';
import {
  groupByPartition,
  type PartitionRange,
  partitionOf,
  partitionsFor,
  type RunSizes,
  rescale,
} from './partitions.js';
import { coverageOf, type RunReader } from './run-reader.js';

export type ApplyEntry = (entry: Entry) => void;

/** A growing buffer of tagged entries. */
interface Deferred {
  bytes: Buffer;
  length: number;
}

export class PartitionLoader {
  readonly total: number;
  readonly #isLoaded: Uint8Array;
  #loadedCount = 0;
  #isApplying = false;
  readonly #inFlight = new SingleFlight<void>();
  readonly #coverage: ReturnType<typeof coverageOf>;
  /** For each run that is needed, the numbers of its objects; 0 for those that are not registered. */
  readonly #numbers = new Map<RunReader, number[]>();
  /** By object number. Objects are numbered in the order in which their entries apply. */
  readonly #objects = new Map<number, { readonly apply: ApplyEntry; readonly names: readonly string[] }>();
  /** By step: a range of partitions that are loaded together in the background. */
  readonly #deferred = new Map<number, Deferred>();
  readonly #stepsCount: number;
  #deferredBytes = 0;

  constructor(
    runs: readonly RunReader[],
    private readonly sizes: RunSizes,
  ) {
    const entriesCount = runs.reduce((sum, run) => sum + run.entriesCount, 0);
    this.total = partitionsFor(entriesCount, sizes.blockEntries);
    this.#stepsCount = partitionsFor(this.total, sizes.stepPartitions);
    this.#isLoaded = new Uint8Array(this.total);
    this.#coverage = coverageOf(runs);
  }

  get loadedFraction(): number {
    return this.#loadedCount / this.total;
  }

  /** True during the calls of `ApplyEntry`. */
  get isApplying(): boolean {
    return this.#isApplying;
  }

  /** No more entries should be deferred. */
  get isFull(): boolean {
    return this.#deferredBytes >= this.sizes.deferredEntriesMax * taggedBytes;
  }

  isLoaded(hash: BlobHash): boolean {
    return this.#isLoaded[partitionOf(hash, this.total)] === 1;
  }

  findCovered(name: string): CoveredObject | undefined {
    const found = this.#coverage.get(name);
    return found?.run.covered[found.at];
  }

  /** Adds an object that a run covers. No partition may be loaded yet. */
  addCovered({ name }: CoveredObject, number: number, apply: ApplyEntry): void {
    const { run, at } = this.#coverage.get(name)!;
    if (!this.#numbers.has(run)) this.#numbers.set(run, new Array<number>(run.covered.length).fill(0));
    this.#numbers.get(run)![at] = number;
    this.#objects.set(number, { apply, names: [] });
  }

  /** Adds the entries of the partitions that are not loaded. The caller applies the others. */
  defer(contents: Contents, number: number, apply: ApplyEntry): void {
    const tagged = tagEntries(contents, number);
    const before = this.#deferredBytes;
    for (let at = 0; at < tagged.length; at += taggedBytes) {
      if (this.#isLoaded[partitionOf(tagged, this.total, at)] === 1) continue;
      const step = partitionOf(tagged, this.#stepsCount, at);
      const deferred = this.#deferred.get(step) ?? { bytes: Buffer.alloc(taggedBytes), length: 0 };
      if (deferred.length === deferred.bytes.length)
        deferred.bytes = Buffer.concat([deferred.bytes], 2 * deferred.length);
      deferred.length += tagged.copy(deferred.bytes, deferred.length, at, at + taggedBytes);
      this.#deferred.set(step, deferred);
      this.#deferredBytes += taggedBytes;
    }
    if (this.#deferredBytes > before) this.#objects.set(number, { apply, names: contents.names });
  }

  /** The steps in order, from the one that has this hash. */
  *steps(from?: BlobHash): Generator<PartitionRange> {
    const total = this.#stepsCount;
    for (let start = from ? partitionOf(from, total) : 0; start < total; start++) {
      yield rescale({ start, end: start + 1, total }, this.total);
    }
  }

  /** Loads a range of `steps`. */
  async loadStep(range: PartitionRange): Promise<void> {
    if (this.#isLoaded.subarray(range.start, range.end).includes(0)) await this.#load(range);
    const step = rescale(range, this.#stepsCount).start;
    this.#deferredBytes -= this.#deferred.get(step)?.length ?? 0;
    this.#deferred.delete(step);
  }

  /** Concurrent calls for the same partition share one load. */
  async loadPartitionOf(hash: BlobHash): Promise<void> {
    const { total } = this;
    const start = partitionOf(hash, total);
    if (this.#isLoaded[start] === 0)
      await this.#inFlight.run(start, () => this.#load({ start, end: start + 1, total }));
  }

  async #load(range: PartitionRange): Promise<void> {
    const blocks = await Promise.all([...this.#numbers].map(([run, numbers]) => run.read(range, numbers)));
    for (const [i, entries] of groupByPartition(blocks.flat(), range).entries()) {
      if (i > 0) await new Promise<void>((resolve) => nextTurn(resolve));
      if (this.#isLoaded[range.start + i] === 0) this.#apply(range.start + i, entries);
    }
  }

  #apply(partition: number, fromRuns: Buffer): void {
    const range = { start: partition, end: partition + 1, total: this.total };
    const deferred = this.#deferred.get(rescale(range, this.#stepsCount).start);
    const later = deferred ? groupByPartition([deferred.bytes.subarray(0, deferred.length)], range) : [];
    const tagged = Buffer.concat([fromRuns, ...later]);
    const numbers = Array.from({ length: tagged.length / taggedBytes }, (_, i) => tagOf(tagged, i * taggedBytes));
    this.#isApplying = true;
    try {
      // The sort is stable, so the entries of one object keep their order.
      for (const i of [...numbers.keys()].sort((a, b) => numbers[a]! - numbers[b]!)) {
        const { apply, names } = this.#objects.get(numbers[i]!)!;
        apply(decodeEntry(tagged, i * taggedBytes, names));
      }
    } finally {
      this.#isApplying = false;
    }
    this.#isLoaded[partition] = 1;
    this.#loadedCount++;
  }
}

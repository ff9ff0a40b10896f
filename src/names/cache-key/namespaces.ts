// Lists, measures and clears the namespaces of cache keys. Key records are stored in hash order, so each of these scans
// all of them. Clearing deletes every key as a client would, so lookups, replicas and backups need to know nothing of it.

import { allDone } from '../../base/async/all-done.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import type { KeyRecordStore, ListedKeyRecord } from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import { type NamespacesUsage, NamespaceTally } from './namespace-tally.js';
import { decodeReference, encodeReference, type LiveReference, referenceKey } from './reference.js';

export interface NamespacesDeps {
  readonly keyRecords: Pick<KeyRecordStore, 'write'> & {
    /** Lists the records of the whole deployment after a key. An empty result marks the end. */
    list(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
  };
  readonly store: Pick<BlobStore, 'stat'>;
  readonly clock: Pick<Clock, 'now'>;
  /** Returns the blobs that a key's value names, such as the outputs of an action. Must not count as their use. */
  outputsOf(reference: LiveReference): Promise<readonly BlobHash[]>;
}

export interface ScanOptions {
  readonly signal?: AbortSignal | undefined;
  /** Awaited between pages. */
  readonly pause?: (() => Promise<void>) | undefined;
}

export class Namespaces {
  constructor(private readonly deps: NamespacesDeps) {}

  /** Yields the keys of a namespace whose values exist, in no useful order. A page may be empty. */
  async *keys(namespace: string, options: ScanOptions = {}): AsyncGenerator<LiveReference[]> {
    for await (const page of this.#pages(options)) {
      yield await this.#withValues(page.filter((reference) => reference.namespace === namespace));
    }
  }

  /** Takes about 80 bytes of memory per blob. */
  async measure(options: ScanOptions = {}): Promise<NamespacesUsage> {
    const { store, outputsOf } = this.deps;
    const tally = new NamespaceTally();
    const reads = new Semaphore(limits.namespaceReadsCountMax);
    const add = async (reference: LiveReference) => {
      const { namespace, blob } = reference;
      tally.addKey(namespace);
      tally.addBlob(namespace, blob.hash, blob.size);
      const outputs = await outputsOf(reference);
      for (let at = 0; at < outputs.length; at += limits.lookupSliceCountMax) {
        const slice = outputs.slice(at, at + limits.lookupSliceCountMax);
        const stats = await store.stat(slice);
        for (const [index, stat] of stats.entries()) if (stat) tally.addBlob(namespace, slice[index]!, stat.size);
      }
    };
    for await (const page of this.#pages(options)) {
      await allDone((await this.#withValues(page)).map((reference) => reads.run(() => add(reference))));
    }
    return tally.read();
  }

  /**
   * Deletes every key that the namespace had when the call began, and yields the running count of those that had a value.
   * The keys are gone for all servers once the generator has finished. Keys that are written meanwhile may stay.
   */
  async *clear(namespace: string, options: ScanOptions = {}): AsyncGenerator<number> {
    const { keyRecords, clock } = this.deps;
    let count = 0;
    for await (const page of this.#pages(options)) {
      // A key without a value is deleted too, because an upload of the same bytes would revive it.
      const doomed = page.filter((reference) => reference.namespace === namespace);
      count += (await this.#withValues(doomed)).length;
      const tombstones = doomed.map(({ key, writtenAt }) => {
        const tombstone = {
          namespace,
          key,
          blob: undefined,
          details: {},
          writtenAt: Math.max(clock.now(), writtenAt + 1),
        };
        return { key: referenceKey(tombstone), bytes: encodeReference(tombstone) };
      });
      const writes: Promise<void>[] = [];
      for (let at = 0; at < tombstones.length; at += limits.keyRecordsInResponseCountMax) {
        writes.push(keyRecords.write(tombstones.slice(at, at + limits.keyRecordsInResponseCountMax)));
      }
      await allDone(writes);
      yield count;
    }
  }

  async #withValues(references: readonly LiveReference[]): Promise<LiveReference[]> {
    if (references.length === 0) return [];
    const stats = await this.deps.store.stat(references.map(({ blob }) => blob.hash));
    return references.filter((_, index) => stats[index] !== undefined);
  }

  /** Yields the keys of all namespaces, without the deleted ones. */
  async *#pages({ signal, pause }: ScanOptions): AsyncGenerator<LiveReference[]> {
    for (let after: BlobHash | undefined; ; await pause?.()) {
      throwIfCanceled(signal);
      const records = await this.deps.keyRecords.list(after, limits.namespacePageCountMax);
      if (records.length === 0) return;
      after = records.at(-1)!.key;
      const references = records.map(({ bytes }) => bytes && decodeReference(bytes));
      yield references.flatMap((reference) => (reference?.blob ? [{ ...reference, blob: reference.blob }] : []));
    }
  }
}

// Group commit for the bucket: concurrent appends are written as one object, which is then registered in the commit
// log. An append resolves when the object is durable and this node has applied it. Several commits may be in flight.
// Their order does not matter, because callers never have two appends for one blob in flight.

import { SingleFlight } from '../../../base/async/single-flight.js';
import { type Clock, nextTurn } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { storeLimits } from '../../../base/limits/store.js';
import { kib, mib } from '../../../base/units.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { textKey } from '../../../meta/keys.js';
import { encodeObjectRow, headKey, objectKey } from '../format/commit-log-rows.js';
import { logName } from '../format/log-names.js';
import { encodeLogObject, itemBytes, type LogItem } from '../format/log-object.js';
import type { ObjectCache } from '../read-cache/object-cache.js';
import type { CommitLog } from './commit-log.js';
import type { InlineObjects } from './inline-objects.js';
import type { Applied } from './object-rows.js';
import type { Change, SessionChanges } from './session-changes.js';

const bucketCommitsConcurrencyMax = 8;
/** A commit that is not full waits for the previous one to end, but at most this long after that one started. */
const bucketCommitMilliseconds = 50;
/** Bytes queued for commit. Further writes wait (backpressure). */
const bucketQueueBytesMax = 64 * mib;
/** A commit's table of contents up to this size is also inlined in the metadata, which saves other nodes a fetch. */
const bucketInlineContentsBytesMax = 4 * kib;

export interface CommitWriterDeps {
  readonly objects: Pick<ObjectStore, 'delete'>;
  readonly inline: Pick<InlineObjects, 'put' | 'add'>;
  readonly cache: Pick<ObjectCache, 'keep'>;
  readonly commitLog: CommitLog;
  readonly changes: SessionChanges;
  readonly clock: Clock;
  readonly session: string;
  /** The least time between the starts of two commits, unless the second is full. Trades latency for fewer requests. */
  readonly windowMilliseconds?: number | undefined;
}

interface Waiting {
  readonly item: LogItem;
  resolve(applied: Applied): void;
  reject(error: unknown): void;
}

export class CommitWriter {
  #queue: Waiting[] = [];
  #queueBytes = 0;
  /** Queued records of large blobs. Each has already cost a request, so the window would save little. */
  #largeCount = 0;
  #inFlight = 0;
  #lastBegun = Number.NEGATIVE_INFINITY;
  #lastObject = 0;
  #isPlanned = false;
  #alarm: { readonly at: number; readonly cancel: () => void } | undefined;
  #waitingForSpace: (() => void)[] = [];
  /** Commits that have failed with an unknown outcome, and how many of them `settle` has covered. */
  #uncertainCount = 0;
  #settledCount = 0;
  readonly #settling = new SingleFlight<void>();

  constructor(private readonly deps: CommitWriterDeps) {}

  /** The number of commits started. */
  get count(): number {
    return this.#lastObject;
  }

  /** Resolves when the item is applied. The record's bytes must not change until then. */
  append(item: LogItem): Promise<Applied> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ item, resolve, reject });
      this.#queueBytes += itemBytes(item);
      if (item.entry.kind === 'large') this.#largeCount++;
      this.#plan();
    });
  }

  /** Backpressure. Undefined if the queue has space now. */
  waitForSpace(): Promise<void> | undefined {
    if (this.#queueBytes < bucketQueueBytesMax) return undefined;
    return new Promise((resolve) => this.#waitingForSpace.push(resolve));
  }

  /**
   * Undefined if this node's rows reflect all its commits that have failed. Otherwise the promise resolves when each of
   * them has been applied or can no longer take effect, and the caller must check again.
   */
  settle(): Promise<void> | undefined {
    if (this.#settledCount === this.#uncertainCount) return undefined;
    return this.#settling.run('', () => this.#settle());
  }

  async #settle(): Promise<void> {
    const count = this.#uncertainCount;
    // A later change fences off all earlier ones.
    await this.deps.changes.make({ success: [] });
    await this.deps.commitLog.catchUp();
    this.#settledCount = count;
  }

  get #isFull(): boolean {
    return (
      this.#queueBytes >= bucketLimits.bucketCommitBytesMax ||
      this.#queue.length >= bucketLimits.bucketCommitBlobsCountMax
    );
  }

  /**
   * Schedules a commit: immediately if a batch is full or none is in flight, otherwise when one ends or after
   * `bucketCommitMilliseconds`. This keeps a fast object store busy and limits the billed requests to a slow one.
   * A window delays the batches that are not full further.
   */
  #plan(): void {
    if (this.#isPlanned || this.#queue.length === 0 || this.#inFlight >= bucketCommitsConcurrencyMax) return;
    const { clock, windowMilliseconds = 0 } = this.deps;
    const pause = this.#inFlight === 0 ? 0 : bucketCommitMilliseconds;
    const at = this.#lastBegun + Math.max(pause, this.#largeCount > 0 ? 0 : windowMilliseconds);
    const wait = at - clock.monotonic();
    if (this.#isFull || wait <= 0) {
      this.#alarm?.cancel();
      this.#alarm = undefined;
      this.#isPlanned = true;
      // Let appends from the same event loop turn join the batch.
      nextTurn(() => {
        this.#isPlanned = false;
        void this.#commitSome();
        this.#plan();
      });
    } else if (this.#alarm?.at !== at) {
      const ring = () => {
        this.#alarm = undefined;
        this.#plan();
      };
      this.#alarm?.cancel();
      this.#alarm = { at, cancel: clock.after(wait, ring, true) };
    }
  }

  /** Never rejects. */
  async #commitSome(): Promise<void> {
    const batch = this.#take();
    this.#inFlight++;
    this.#lastBegun = this.deps.clock.monotonic();
    try {
      const applied = (await this.commit(batch.map(({ item }) => item)))!;
      for (const [i, { resolve }] of batch.entries()) resolve(applied[i]!);
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      this.#inFlight--;
      this.#plan();
    }
  }

  #take(): Waiting[] {
    let bytes = 0;
    let count = 0;
    while (
      count < this.#queue.length &&
      count < bucketLimits.bucketCommitBlobsCountMax &&
      bytes < bucketLimits.bucketCommitBytesMax
    ) {
      const { item } = this.#queue[count++]!;
      bytes += itemBytes(item);
      if (item.entry.kind === 'large') this.#largeCount--;
    }
    this.#queueBytes -= bytes;
    if (this.#queueBytes < bucketQueueBytesMax) {
      for (const resolve of this.#waitingForSpace.splice(0, storeLimits.appendersWokenCountMax)) resolve();
    }
    return this.#queue.splice(0, count);
  }

  /**
   * Writes the items as one object and registers it in one transaction with the given change. Returns what each
   * item has done, or undefined if a compare failed and nothing changed. After `unavailable` the outcome is unknown.
   */
  async commit(
    items: readonly LogItem[],
    { compares, success = [] }: Partial<Change> = {},
  ): Promise<readonly Applied[] | undefined> {
    const { objects, inline, cache, commitLog, changes, session } = this.deps;
    // An object with a revision after the session's end could make a rebuild ignore later deletions.
    if (commitLog.hasEnded) throw new CairnError('unavailable', "this node's session has ended; try again");
    const name = logName(session, `${++this.#lastObject}`, changes.confirmed);
    const { bytes, contents } = encodeLogObject(name, { revision: commitLog.applied, replaces: [] }, items);
    const isStored = await inline.put(name, { bytes, contents });
    cache.keep(name, bytes);
    const applied: Applied[] = [];
    let isApplied = false;
    commitLog.expect(name, {
      contents,
      onEntry: (entry) => void applied.push(entry),
      onApplied: () => {
        isApplied = true;
      },
    });
    const row = encodeObjectRow({
      bytes: bytes.length,
      contentsBytes: contents.length,
      packedAt: undefined,
      contents: !isStored || contents.length <= bucketInlineContentsBytesMax ? contents : undefined,
    });
    try {
      const isMade = await changes.make({
        compares,
        success: [
          { kind: 'put', key: objectKey(name), value: row },
          { kind: 'put', key: headKey, value: textKey(session) },
          ...success,
        ],
      });
      if (!isMade) {
        // If this fails, the object is an orphan, collected after the session ends.
        await objects.delete([name]).catch(() => {});
        return undefined;
      }
      await commitLog.until(() => isApplied);
      if (!isStored) inline.add(name);
      return applied;
    } catch (error) {
      this.#uncertainCount++;
      throw error;
    } finally {
      commitLog.removeObserver(name);
    }
  }
}

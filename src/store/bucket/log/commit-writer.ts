// Writes the log: what is appended at about the same time becomes one object, which then gets its place in the order. An append
// resolves when the object is in the bucket and this node has applied it. Several objects may be on their way at once; which of them
// comes first does not matter, since nobody appends two things about one blob at a time.

import { type Clock, nextTurn } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { textKey } from '../../../meta/keys.js';
import type { ObjectCache } from '../cache/object-cache.js';
import { encodeObjectRow, headKey, objectKey } from '../format/commit-log-rows.js';
import { logName } from '../format/log-names.js';
import { encodeLogObject, itemBytes, type LogItem } from '../format/log-object.js';
import type { SharedOrder } from './commit-log.js';
import type { InlineObjects } from './inline-objects.js';
import type { Change, OwnChanges } from './session-changes.js';

export interface CommitWriterDeps {
  readonly objects: Pick<ObjectStore, 'delete'>;
  readonly inline: Pick<InlineObjects, 'put' | 'add'>;
  readonly cache: Pick<ObjectCache, 'keep'>;
  readonly order: SharedOrder;
  readonly changes: OwnChanges;
  readonly clock: Clock;
  readonly session: string;
}

interface Waiting {
  readonly item: LogItem;
  resolve(wasThere: boolean): void;
  reject(error: unknown): void;
}

export class CommitWriter {
  readonly #deps: CommitWriterDeps;
  #queue: Waiting[] = [];
  #queueBytes = 0;
  #underWay = 0;
  #lastBegun = Number.NEGATIVE_INFINITY;
  #lastObject = 0;
  #isPlanned = false;
  #hasAlarm = false;
  #waitingForRoom: (() => void)[] = [];

  constructor(deps: CommitWriterDeps) {
    this.#deps = deps;
  }

  /** How many objects were begun. */
  get count(): number {
    return this.#lastObject;
  }

  /** Resolves with what `ObjectRows.commit` says about the item. The bytes of its record must not change until then. */
  append(item: LogItem): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ item, resolve, reject });
      this.#queueBytes += itemBytes(item);
      this.#plan();
    });
  }

  /** Undefined when an append has room at once. */
  waitForRoom(): Promise<void> | undefined {
    if (this.#queueBytes < limits.bucketQueueBytesMax) return undefined;
    return new Promise((resolve) => this.#waitingForRoom.push(resolve));
  }

  get #isFull(): boolean {
    return this.#queueBytes >= limits.bucketCommitBytesMax || this.#queue.length >= limits.bucketCommitBlobsCountMax;
  }

  /**
   * Commits soon: at once if there is enough, or no commit is on its way. Otherwise when that has ended, or has taken long: so a fast
   * object store is used as it can be, and one that takes long does not get more requests than are worth their price.
   */
  #plan(): void {
    if (this.#isPlanned || this.#queue.length === 0 || this.#underWay >= limits.bucketCommitsConcurrencyMax) return;
    const wait = this.#lastBegun + limits.bucketCommitMilliseconds - this.#deps.clock.monotonic();
    if (this.#isFull || this.#underWay === 0 || wait <= 0) {
      this.#isPlanned = true;
      // What comes in this turn may come along.
      nextTurn(() => {
        this.#isPlanned = false;
        void this.#commitSome();
        this.#plan();
      });
    } else if (!this.#hasAlarm) {
      this.#hasAlarm = true;
      this.#deps.clock.after(wait, () => {
        this.#hasAlarm = false;
        this.#plan();
      });
    }
  }

  /** Never rejects. */
  async #commitSome(): Promise<void> {
    const batch = this.#take();
    this.#underWay++;
    this.#lastBegun = this.#deps.clock.monotonic();
    try {
      const wereThere = (await this.commit(batch.map(({ item }) => item)))!;
      for (const [i, { resolve }] of batch.entries()) resolve(wereThere[i]!);
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      this.#underWay--;
      this.#plan();
    }
  }

  #take(): Waiting[] {
    let bytes = 0;
    let count = 0;
    while (
      count < this.#queue.length &&
      count < limits.bucketCommitBlobsCountMax &&
      bytes < limits.bucketCommitBytesMax
    ) {
      bytes += itemBytes(this.#queue[count++]!.item);
    }
    this.#queueBytes -= bytes;
    if (this.#queueBytes < limits.bucketQueueBytesMax) {
      for (const resolve of this.#waitingForRoom.splice(0, limits.appendersLetInCountMax)) resolve();
    }
    return this.#queue.splice(0, count);
  }

  /**
   * Writes one object with these items, together with other changes. Returns what `ObjectRows.commit` says about each item, or
   * undefined if a compare did not hold: then nothing has changed. `unavailable` when nobody knows whether it has.
   */
  async commit(
    items: readonly LogItem[],
    { compares, success = [] }: Partial<Change> = {},
  ): Promise<readonly boolean[] | undefined> {
    const { objects, inline, cache, order, changes, session } = this.#deps;
    const name = logName(session, `${++this.#lastObject}`, changes.confirmed);
    const { bytes, contents } = encodeLogObject(name, { revision: order.applied, replaces: [] }, items);
    const isStored = await inline.put(name, { bytes, contents });
    cache.keep(name, bytes);
    const wereThere: boolean[] = [];
    let isApplied = false;
    order.expect(name, {
      contents,
      onEntry: (wasThere) => void wereThere.push(wasThere),
      onApplied: () => {
        isApplied = true;
      },
    });
    const row = encodeObjectRow({
      ...{ bytes: bytes.length, contentsBytes: contents.length, packedAt: undefined },
      contents: !isStored || contents.length <= limits.bucketInlineContentsBytesMax ? contents : undefined,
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
        // If this fails, it is left over until the session is over.
        await objects.delete([name]).catch(() => {});
        return undefined;
      }
      await order.until(() => isApplied);
      if (!isStored) inline.add(name);
      return wereThere;
    } finally {
      order.forgetWitness(name);
    }
  }
}

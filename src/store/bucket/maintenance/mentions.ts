// Which blobs the objects of the log have or speak of, and whether as parts, in a few bytes for each. A deletion, or any other remark
// about a blob, must be kept as long as an object says otherwise; this tells when none does any more. It may name a blob too many,
// never one too few.

import { nextTurn } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { BlobFilter, filterBlockBytes } from '../../cas/rows/blob-filter.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import type { Contents } from '../format/log-object.js';
import type { LogObject } from '../log/object-rows.js';
import type { OpenReads } from '../log/open-reads.js';
import { type InventoryDeps, takeInventory } from './inventory.js';
import { readContents } from './orphans.js';

export interface MentionsDeps extends InventoryDeps {
  readonly reads: Pick<OpenReads, 'begin'>;
}

export class Mentions {
  readonly #kept: BlobFilter;
  readonly #parts: BlobFilter;
  /** Numbers of the objects that were read. */
  readonly #objects = new Set<number>();

  private constructor(entriesCount: number) {
    const bytes = Math.min((entriesCount * limits.bucketMentionBits) / 8, limits.bucketMentionsBytesMax);
    const filterBytes = filterBlockBytes * Math.max(1, Math.ceil(bytes / filterBlockBytes));
    this.#kept = new BlobFilter(filterBytes);
    this.#parts = new BlobFilter(filterBytes);
  }

  /** Reads the beginnings of all objects. Undefined while the bucket and the metadata differ: then nothing may be forgotten. */
  static async read(deps: MentionsDeps): Promise<Mentions | undefined> {
    const { order, rows, reads } = deps;
    // Nobody deletes meanwhile what has a name now.
    const release = reads.begin();
    try {
      const { unnamed, missing, isNewer } = await takeInventory(deps);
      if (isNewer || missing.length > 0 || !(await order.knowsAll())) return undefined;
      const named = [...rows.objects()];
      const mentions = new Mentions(named.reduce((sum, { entriesCount }) => sum + entriesCount, 0));
      // Those without a name matter when the metadata is lost one day, and all is found again.
      await mentions.#readAll(deps, [...named, ...unnamed]);
      return mentions;
    } finally {
      release();
    }
  }

  async #readAll(
    { objects, order }: MentionsDeps,
    all: readonly (Pick<LogObject, 'name'> & Partial<Pick<LogObject, 'number'>>)[],
  ): Promise<void> {
    for (let at = 0; at < all.length; at += limits.bucketMentionsReadConcurrencyMax) {
      if (order.isOver) throw new CairnError('unavailable', 'this node is joining the others anew');
      const step = all.slice(at, at + limits.bucketMentionsReadConcurrencyMax);
      await Promise.all(
        step.map(async ({ name, number }) => {
          const contents = await readContents(objects, name).catch((error: unknown) => {
            if (errorCode(error) !== 'corrupt') throw error;
            return undefined;
          });
          if (contents === undefined) return;
          await this.#add(contents);
          if (number !== undefined) this.#objects.add(number);
        }),
      );
    }
  }

  async #add(contents: Contents): Promise<void> {
    let count = 0;
    for (const entry of contents.entries()) {
      if ('collectable' in entry) (entry.collectable ? this.#parts : this.#kept).add(entry.hash);
      if (++count % limits.compactionStepRecordsMax === 0) await new Promise<void>(nextTurn);
    }
  }

  /** Whether it knows all that the object says. */
  covers({ number }: Pick<LogObject, 'number'>): boolean {
    return this.#objects.has(number);
  }

  /** Whether one of the objects may say otherwise of a blob than its row, which is undefined if the blob is gone. */
  contradict(hash: BlobHash, row: BlobRow | undefined): boolean {
    const [isKept, isPart] = [this.#kept.mayHold(hash), this.#parts.mayHold(hash)];
    if (row === undefined) return isKept || isPart;
    return row.damaged === true || (row.collectable ? isKept : isPart);
  }
}

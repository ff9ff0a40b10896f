// Commits the blob records of one session, one at a time for each blob, and discards the large objects that they replace.
//
// A conversion replaces a record only while the blob exists. That is decided here and not when the log is applied: no
// node deletes a blob without this node's vote, and the vote waits for the conversion (see `TwoPhaseDelete`). Entries in
// the log are therefore unconditional, and mean the same to a node that reads only some of them.

import { type BlobHash, hashKey } from '../../../base/digest.js';
import type { Collectable } from '../../../base/store/blob-store.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import type { CommitQueue } from '../../cas/writes/commit-queue.js';
import { largeObjectAt } from '../blob-reader.js';
import type { DeadObjects } from '../delete/dead-objects.js';
import type { TwoPhaseDelete } from '../delete/two-phase-delete.js';
import { decodeLargeObjectRecord } from '../format/large-object.js';
import type { BlobItem } from '../format/log-object.js';
import type { CommitLog } from '../log/commit-log.js';
import type { CommitWriter } from '../log/commit-writer.js';
import type { Heartbeat } from '../log/heartbeat.js';
import type { ObjectRows } from '../log/object-rows.js';
import type { OpenReads } from '../log/open-reads.js';
import type { ObjectCache } from '../read-cache/object-cache.js';

export interface SessionCommitsDeps {
  readonly cache: ObjectCache;
  readonly commitLog: Pick<CommitLog, 'applied'>;
  readonly rows: ObjectRows;
  readonly heartbeat: Pick<Heartbeat, 'isValid' | 'beat'>;
  readonly writer: CommitWriter;
  readonly twoPhaseDelete: Pick<TwoPhaseDelete, 'untilReleased' | 'untilDecided'>;
  readonly reads: Pick<OpenReads, 'begin'>;
  readonly deadObjects: Pick<DeadObjects, 'addLarge'>;
  readonly queue: CommitQueue;
  /** As in `BlobUse`. */
  readonly want: (hash: BlobHash) => void;
}

export class SessionCommits {
  /** The blobs whose commit in flight is a conversion, by `hashKey`. */
  readonly #converting = new Set<string>();

  constructor(private readonly deps: SessionCommitsDeps) {}

  /** A client's write. Returns whether the blob already existed. */
  async store(
    hash: BlobHash,
    collectable: Collectable | undefined,
    itemOf: (collectable: Collectable | undefined) => Promise<BlobItem>,
  ): Promise<boolean> {
    const { queue, rows, heartbeat, want } = this.deps;
    const loading = rows.catalog.preload([hash]);
    if (loading !== undefined) await loading;
    // Nothing may yield between the last check here and `tryBegin`.
    for (;;) {
      const waiting = this.#untilFree(hash);
      if (waiting !== undefined) {
        await waiting;
        continue;
      }
      want(hash);
      const { catalog } = rows;
      if (!(collectable ? catalog.hasIntact(hash) : catalog.hasStandalone(hash))) break;
      if (heartbeat.isValid) return true;
      await heartbeat.beat();
    }
    queue.tryBegin(hash);
    try {
      const item = await itemOf(rows.collectableFor(hash, collectable));
      return await this.#replace(item);
    } finally {
      queue.end(hash);
    }
  }

  /** Undefined if the blob has no delete or commit in flight and the queue has space. The caller must not yield then. */
  #untilFree(hash: BlobHash): Promise<void> | undefined {
    const { twoPhaseDelete, queue, writer } = this.deps;
    return twoPhaseDelete.untilReleased([hash], 'rely') ?? queue.settled(hash) ?? writer.waitForSpace();
  }

  /** Appends the item even if the blob already exists. The item may point to the blob's current large object. */
  async import(item: BlobItem): Promise<void> {
    const { queue, writer } = this.deps;
    const { hash } = item.entry;
    for (let waiting = this.#untilFree(hash); waiting !== undefined; waiting = this.#untilFree(hash)) await waiting;
    queue.tryBegin(hash);
    try {
      await writer.append(item);
    } finally {
      queue.end(hash);
    }
  }

  /** Replaces the blob's record if its row passes the test, and returns whether it did. The blob keeps its flag. */
  async convert(item: BlobItem, appliesTo: (row: BlobRow) => boolean): Promise<boolean> {
    const { twoPhaseDelete, queue, writer, rows } = this.deps;
    const { hash } = item.entry;
    // After a failed delete of its own, this node cannot trust its rows until the outcome is settled.
    const untilFree = () =>
      twoPhaseDelete.untilDecided(hash) ?? writer.settle() ?? queue.settled(hash) ?? writer.waitForSpace();
    for (let waiting = untilFree(); waiting !== undefined; waiting = untilFree()) {
      await this.#orDiscard(item, waiting);
    }
    const row = rows.catalog.find(hash);
    if (row === undefined || row.keyRecord || !appliesTo(row)) {
      this.#discard(item);
      return false;
    }
    queue.tryBegin(hash);
    this.#converting.add(hashKey(hash));
    try {
      await this.#replace({ ...item, entry: { ...item.entry, collectable: row.collectable, isConversion: true } });
      return true;
    } finally {
      this.#converting.delete(hashKey(hash));
      queue.end(hash);
    }
  }

  /** Returns `Applied.wasPresent`. Orphan collection finds the objects that a failure here leaves behind. */
  async #replace(item: BlobItem): Promise<boolean> {
    const { writer, cache, reads, deadObjects, commitLog } = this.deps;
    // Keeps the replaced record readable. It may be one that another node commits just before this one.
    const release = reads.begin();
    try {
      const { wasPresent, large } = await writer.append(item);
      const replaced = large && (await largeObjectAt(cache, item.entry.hash, large).catch(() => undefined));
      if (replaced !== undefined) deadObjects.addLarge([replaced], commitLog.applied);
      return wasPresent;
    } finally {
      release();
    }
  }

  async #orDiscard(item: BlobItem, step: Promise<void>): Promise<void> {
    try {
      await step;
    } catch (error) {
      this.#discard(item);
      throw error;
    }
  }

  /** Discards the large object of an item that was never appended. */
  #discard({ entry, record }: BlobItem): void {
    if (entry.kind === 'large') this.deps.deadObjects.addLarge([decodeLargeObjectRecord(record)], 0);
  }

  /** Whether this node is storing the blob for a client right now. */
  isStoring(hash: BlobHash): boolean {
    return this.deps.queue.settled(hash) !== undefined && !this.#converting.has(hashKey(hash));
  }

  /** See `TwoPhaseDeleteDeps`. */
  whenConverted(hashes: readonly BlobHash[]): Promise<unknown> | undefined {
    const converting = this.#converting.size === 0 ? [] : hashes.filter((hash) => this.#converting.has(hashKey(hash)));
    return converting.length === 0 ? undefined : Promise.all(converting.map((hash) => this.deps.queue.settled(hash)));
  }
}

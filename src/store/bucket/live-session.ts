// One session of this node, put together: it makes itself known, reads which blobs there are, follows the others, and only then answers.

import type { ListOptions } from '../../base/blob-store.js';
import { type Clock, sleep } from '../../base/clock.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { present, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { TemporaryFiles } from '../cas/files/temporary-files.js';
import { BlobTable } from '../cas/rows/blob-table.js';
import { Catalog } from '../cas/rows/catalog.js';
import type { IndexDb, IndexHome } from '../cas/rows/index-db.js';
import { MemoryRows, sharesOf } from '../cas/rows/memory-rows.js';
import { SegmentUsage } from '../cas/rows/segment-usage.js';
import type { Scrubbed, ScrubOptions } from '../cas/scrub/scrubber.js';
import type { StoreReport } from '../cas/store-report.js';
import { CommitQueue } from '../cas/writes/commit-queue.js';
import { findOwnObject } from './blob-reader.js';
import type { ObjectCache } from './cache/object-cache.js';
import { type BlobUse, inheritUse, leftUseName } from './delete/blob-use.js';
import { Garbage } from './delete/dead-objects.js';
import { Deletions } from './delete/deletions.js';
import { Removals } from './delete/two-phase-delete.js';
import {
  beatKey,
  checkedKey,
  type Difference,
  encodeNumber,
  encodeSession,
  headKey,
  lastChangeKey,
  rosterKey,
  type SessionState,
  sessionKey,
  storeIdKey,
} from './format/commit-log-rows.js';
import { logName } from './format/log-names.js';
import { encodeLogObject } from './format/log-object.js';
import { SharedOrder } from './log/commit-log.js';
import { CommitWriter } from './log/commit-writer.js';
import { GenerationFence } from './log/generation-fence.js';
import { endOfSession, Heartbeat } from './log/heartbeat.js';
import { InlineObjects } from './log/inline-objects.js';
import { ObjectRows } from './log/object-rows.js';
import { OpenReads } from './log/open-reads.js';
import type { KnownRows, SavedRows } from './log/saved-rows.js';
import { OwnChanges } from './log/session-changes.js';
import { type Inventory, takeInventory } from './maintenance/inventory.js';
import { LostObjects } from './maintenance/lost-objects.js';
import { ObjectScrubber, type ObjectScrubberDeps } from './maintenance/object-scrubber.js';
import { Leftovers } from './maintenance/orphans.js';
import { Packer } from './maintenance/packer.js';
import { Rebuilder } from './maintenance/rebuilder.js';
import { SessionNotes } from './session-key-records.js';
import { SessionStore } from './session-store.js';

export interface LiveSessionDeps {
  readonly kv: KvStore;
  readonly objects: ObjectStore;
  readonly cache: ObjectCache;
  readonly temporary: TemporaryFiles;
  readonly index: IndexHome;
  readonly savedRows: SavedRows;
  /** As in `LocalStoreOptions`. */
  readonly indexMemoryBytes: number;
  readonly maintenanceIntervalMilliseconds: number;
  /** As in `PackerParts`, if it is not to be as usual. */
  readonly remarksMin?: number | undefined;
  /** What people call this node. */
  readonly nodeName: string;
  /** As in `RemovalsParts`. */
  readonly findHeld: (parts: readonly BlobHash[]) => Promise<readonly BlobHash[]>;
  /** Undefined where blobs stay until they are deleted. */
  readonly use: BlobUse | undefined;
  /** This node has no clients, and only looks after the bucket. */
  readonly isGuest?: boolean | undefined;
  /** The metadata is saved in the bucket itself, which keeps all that the saved copy names. It needs no generations. */
  readonly isMetadataInBucket?: boolean | undefined;
  /** As `ListableKeyRecords.onWritten`. */
  readonly onNoted: (note: Digest) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly report: StoreReport;
}

export interface CheckOptions extends ScrubOptions {
  readonly onDamaged: (hash: BlobHash) => void;
}

export class LiveSession {
  readonly store: SessionStore;
  readonly keyRecords: SessionNotes;
  readonly deletions: Deletions;
  readonly rebuilder: Rebuilder;
  readonly fence: GenerationFence;
  readonly #deps: LiveSessionDeps;
  readonly #id: string;
  readonly #index: IndexDb;
  readonly #rows: ObjectRows;
  readonly #order: SharedOrder;
  readonly #heartbeat: Heartbeat;
  readonly #changes: OwnChanges;
  readonly #writer: CommitWriter;
  readonly #scrubber: ObjectScrubber;
  readonly #scrubbed: Omit<ObjectScrubberDeps, 'damaged' | 'storeAgain'>;
  readonly #stopping = new AbortController();
  readonly #garbage: Garbage;
  readonly #packer: Packer;
  readonly #leftovers: Leftovers;
  readonly #lost: LostObjects;
  readonly #inline: InlineObjects;
  #upkeep: Promise<unknown> | undefined;

  private constructor(deps: LiveSessionDeps, id: string, begunAt: number, known: KnownRows, onOver: () => void) {
    const { kv, objects, cache, clock, random, report } = deps;
    this.#deps = deps;
    this.#id = id;
    const { memory, index, usage, objects: knownObjects, revision } = known;
    this.#index = index;
    const over = (err: unknown) => {
      if (this.#stopping.signal.aborted) return;
      report('warn', 'this node joins the others anew', { err });
      this.#stopping.abort();
      onOver();
    };
    const commits = new CommitQueue();
    const catalog = new Catalog({
      ...{ memory, index, usage, indexedTo: revision < 0 ? undefined : { segment: revision, offset: 0 } },
      saveChangesMin: limits.tableSaveChangesMin,
      // What the log says is in the bucket, and in the metadata, before anybody follows it.
      log: { end: () => ({ segment: this.#order.applied, offset: 0 }), makeDurable: async () => {} },
    });
    const onStored = (stored: Digest) => {
      // Others may have deleted it again, if they do not wait for this node any more.
      if (this.#heartbeat.isValid) commits.announce(stored);
    };
    const notesCommits = new CommitQueue();
    const onNoted = (noted: Digest) => {
      deps.onNoted(noted);
      notesCommits.announce(noted);
    };
    this.#rows = new ObjectRows(catalog, { onStored, onNoted }, { objects: knownObjects, revision });
    this.#order = new SharedOrder({
      ...{ kv, objects, clock, random, rows: this.#rows, session: id, onOver: over },
      onEnded: (session) => void (deps.use && session !== id && inheritUse(deps.use, objects, session)),
      onRemoval: (removal) => void removals.consent(removal),
      onTrouble: (err) => report('warn', 'this node cannot follow the others at present', { err }),
    });
    const reads = new OpenReads(() => this.#order.applied);
    const changes = new OwnChanges({ kv, clock, random, session: id, onOver: over });
    const progress = { applied: () => this.#order.applied, confirmedChange: () => changes.confirmed };
    this.#heartbeat = new Heartbeat(
      { kv, clock, session: id, reading: () => reads.oldest, ...progress, onOver: over },
      begunAt,
    );
    const fence = new GenerationFence({
      ...{ kv, objects, clock, random, report, session: id, order: this.#order, heartbeat: this.#heartbeat },
      signal: this.#stopping.signal,
      commitsCount: () => this.#writer.count,
      compareObjects: () => this.#lost.check(),
      isOff: deps.isMetadataInBucket === true,
    });
    this.fence = fence;
    const inline = new InlineObjects({ kv, objects, rows: this.#rows });
    this.#inline = inline;
    const writer = new CommitWriter({ objects, inline, cache, order: this.#order, changes, clock, session: id });
    const isStoring = (hash: BlobHash) => this.store.isStoring(hash);
    const removals = new Removals({
      ...{ order: this.#order, changes, writer, session: id, isStoring, findHeld: deps.findHeld },
      findUsed: (blobs, seconds) => (deps.use === undefined ? blobs : deps.use.findUsed(blobs, seconds)),
    });
    this.#garbage = new Garbage({ kv, objects, order: this.#order, fence });
    this.deletions = new Deletions({
      ...{ order: this.#order, rows: this.#rows, removals, garbage: this.#garbage },
      ownObjectOf: (hash) => findOwnObject(cache, this.#rows, hash),
    });
    this.store = new SessionStore({
      ...{ session: id, objects, cache, temporary: deps.temporary, order: this.#order, rows: this.#rows },
      ...{
        heartbeat: this.#heartbeat,
        writer,
        removals,
        deletions: this.deletions,
        reads,
        commits,
        garbage: this.#garbage,
        report,
      },
      fence,
      onLost: () => this.#onLost(),
      want: (hash) => deps.use?.want(hash),
    });
    this.keyRecords = new SessionNotes({
      ...{ order: this.#order, rows: this.#rows, store: this.store, writer, commits: notesCommits },
    });
    this.#scrubbed = { objects, rows: this.#rows, reads };
    this.#scrubber = new ObjectScrubber({
      ...this.#scrubbed,
      damaged: (hash, row, error) => this.store.damaged(hash, row, error),
      storeAgain: (source, options) => this.store.write(source, options),
    });
    this.#changes = changes;
    this.#writer = writer;
    const found = { kv, objects, cache, order: this.#order, rows: this.#rows };
    this.#leftovers = new Leftovers({ ...found, garbage: this.#garbage });
    this.#lost = new LostObjects({ ...found, writer, report });
    this.rebuilder = new Rebuilder({
      ...{ ...found, fence, changes, clock, session: id, heartbeat: this.#heartbeat, store: this.store },
      deletions: this.deletions,
    });
    const { remarksMin = limits.bucketRemarksCountMin } = deps;
    this.#packer = new Packer({
      kv,
      objects,
      inline,
      order: this.#order,
      rows: this.#rows,
      reads,
      changes,
      session: id,
      remarksMin,
    });
  }

  /** Never rejects. */
  async #onLost(): Promise<void> {
    const { clock, report } = this.#deps;
    const done = new AbortController();
    const checking = this.#lost
      .check()
      .catch((err: unknown) => report('warn', 'lost objects were not searched', { err }));
    await Promise.race([checking, sleep(clock, limits.bucketLostWaitMilliseconds, done.signal)]);
    done.abort();
  }

  /** Reads all blobs again. Tells all nodes since when they are known to be whole. */
  async scrub(options: ScrubOptions): Promise<Scrubbed> {
    const { kv, clock } = this.#deps;
    this.fence.refuseSuperseded();
    const began = clock.now();
    const scrubbed = await this.#scrubber.scrub(options);
    await this.#lost.check();
    await this.#order.catchUp();
    await kv.txn({ success: [{ kind: 'put', key: checkedKey, value: encodeNumber(began) }] });
    return scrubbed;
  }

  get checkedSince(): number {
    return this.#order.checkedSince;
  }

  /** What only the bucket has, or only the metadata. */
  takeInventory(): Promise<Inventory> {
    const { kv, objects } = this.#deps;
    return takeInventory({ kv, objects, order: this.#order, rows: this.#rows });
  }

  /** Reads all blobs, and changes nothing. Returns the inventory. */
  async check({ onDamaged, ...options }: CheckOptions): Promise<Inventory> {
    const inventory = await this.takeInventory();
    const damaged = async (hash: BlobHash, _row: unknown, error: unknown) => {
      onDamaged(hash);
      return new CairnError('corrupt', 'a blob is damaged', { cause: error });
    };
    await new ObjectScrubber({ ...this.#scrubbed, damaged }).scrub(options);
    return inventory;
  }

  /** May have to read the index, which blocks the event loop. */
  hasWhole(hash: BlobHash): boolean {
    return this.#rows.catalog.hasWhole(hash);
  }

  /** Whether this node does what one of them has to do. */
  get isFirst(): boolean {
    return this.#order.isFirst;
  }

  get bytes(): number {
    return this.#rows.catalog.usage.bytes;
  }

  get damagedCount(): number {
    return this.#rows.catalog.usage.damaged;
  }

  /** See `Leftovers`. */
  get difference(): Difference {
    return this.#order.difference;
  }

  listDamaged(options: ListOptions): Promise<Digest[]> {
    return this.#rows.catalog.list({ ...options, damagedOnly: true });
  }

  /** Resolves when the session answers questions. `onOver` is called once when it cannot go on; it must be closed all the same. */
  static async open(deps: LiveSessionDeps, onOver: () => void): Promise<LiveSession> {
    const { kv, clock, random } = deps;
    const id = uniqueName(random).slice(0, 16);
    const begunAt = clock.monotonic();
    const { succeeded } = await kv.txn({
      compares: [present(storeIdKey)],
      success: [
        { kind: 'put', key: sessionKey(id), value: rowOf('loading', deps) },
        { kind: 'put', key: beatKey(id), value: encodeNumber(0) },
        { kind: 'put', key: lastChangeKey(id), value: encodeNumber(0) },
      ],
    });
    if (!succeeded) {
      throw new CairnError(
        'failed_precondition',
        'the metadata does not know the bucket any more: see `cairn rebuild`',
      );
    }
    const session = new LiveSession(deps, id, begunAt, await startingRows(deps), onOver);
    try {
      await session.#begin();
      return session;
    } catch (error) {
      await session.close();
      throw error;
    }
  }

  async #begin(): Promise<void> {
    this.#heartbeat.start();
    await this.#order.load();
    this.#deps.use?.begin(this.#order.servers.length > 0);
    this.#order.follow();
    await this.fence.open();
    await this.#changes.make({
      success: [
        { kind: 'put', key: sessionKey(this.#id), value: rowOf('ready', this.#deps) },
        { kind: 'put', key: rosterKey, value: textKey(this.#id) },
        { kind: 'put', key: headKey, value: textKey(this.#id) },
      ],
    });
    await this.#order.until(() => this.#order.ready.includes(this.#id));
    this.#upkeep = Promise.all([this.#keepUp(), this.#deps.isGuest || this.fence.run()]);
  }

  /** Does what has to be done now and then, one thing after the other. Never rejects. */
  async #keepUp(): Promise<void> {
    const { clock, report, maintenanceIntervalMilliseconds } = this.#deps;
    const { signal } = this.#stopping;
    const { catalog } = this.#rows;
    let sweepAt = clock.monotonic() + limits.bucketFirstOrphanScanMilliseconds;
    let endedCount = 0;
    while (!signal.aborted) {
      const hurry = new AbortController();
      const wake = () => hurry.abort();
      catalog.onLag = wake;
      signal.addEventListener('abort', wake);
      await sleep(clock, maintenanceIntervalMilliseconds, hurry.signal);
      signal.removeEventListener('abort', wake);
      const tasks = [
        () => catalog.keepUp(() => signal.aborted),
        async () => {
          while (!signal.aborted && this.fence.isTrusted && (await this.#packer.packSome()));
        },
        async () => {
          if (endedCount < this.#order.endedCount) {
            endedCount = this.#order.endedCount;
            sweepAt = Math.min(sweepAt, clock.monotonic() + limits.bucketFirstOrphanScanMilliseconds);
          }
          if (!this.fence.isCurrent) return;
          if (this.#lost.isBehind) await this.#lost.check();
          if (clock.monotonic() < sweepAt) return;
          sweepAt = clock.monotonic() + limits.bucketOrphanScanMilliseconds;
          if (this.#order.isFirst) await this.#sweep();
        },
        () => this.#garbage.clean(),
        () => this.#inline.save(),
      ];
      for (const task of tasks) {
        if (signal.aborted) return;
        await task().catch((err: unknown) => report('warn', 'maintenance of the bucket has failed', { err }));
      }
    }
  }

  async #sweep(): Promise<void> {
    const inventory = await this.#lost.check();
    for (const name of inventory.inline) this.#inline.add(name);
    await this.#leftovers.sweep(inventory);
  }

  /** Deletes at once what nobody needs any more, for a process that is about to end. Otherwise that is done now and then. */
  async tidyUp(): Promise<void> {
    while (await this.#packer.packSome());
    await this.#sweep();
    // Says that nothing older is read here any more. A message that is on its way already may be too old.
    for (let i = 0; i < 2; i++) await this.#heartbeat.beat();
    await this.#garbage.clean();
  }

  /** Resolves when the bucket has no bytes any more of the blobs that were deleted before the call. For a session that is current. */
  async purge(): Promise<void> {
    const { clock } = this.#deps;
    await this.#order.catchUp();
    const left = await this.#packer.purge();
    await this.#sweep();
    const [revision, end] = [this.#order.applied, clock.monotonic() + limits.bucketPendingDeleteTimeoutMilliseconds];
    while (!(await this.#garbage.isCleanUpTo(revision))) {
      if (clock.monotonic() >= end) {
        throw new CairnError('unavailable', 'a server still reads objects with deleted blobs: run the purge again');
      }
      await this.#heartbeat.beat();
      await this.#garbage.clean({ ofAll: true });
      await sleep(clock, limits.bucketBeatMilliseconds / 4);
    }
    if (left === 0) return;
    const message = `${left} objects with deleted blobs have damaged ones, too: delete those or store them again, then repeat the purge`;
    throw new CairnError('corrupt', message);
  }

  /** All calls must have ended. */
  async close(): Promise<void> {
    const { isWhole, isOver } = this.#order;
    this.#stopping.abort();
    await this.#markEnd();
    if (!isOver) await this.#leaveUse();
    await this.#heartbeat.close();
    await this.#order.close();
    await this.#upkeep;
    await this.#lost.settled();
    if (isWhole) await this.#saveRows();
    // Otherwise the others wait until they have heard nothing for long.
    await this.#changes.make({ success: endOfSession(this.#id) }).catch(() => {});
    await this.#index.close();
  }

  async #saveRows(): Promise<void> {
    const { savedRows, report } = this.#deps;
    const objects = [...this.#rows.objects()];
    const manifest = { revision: this.#order.applied, session: this.#id, change: this.#changes.next, objects };
    await savedRows
      .save(this.#rows.catalog, manifest)
      .catch((err: unknown) => report('warn', 'the next start of this node takes longer', { err }));
  }

  /** Tells by its name how much this session has changed, so that metadata which has forgotten the last changes is noticed. */
  async #markEnd(): Promise<void> {
    const { confirmed } = this.#changes;
    // Without commits there is nothing that could be lost.
    if (this.#writer.count === 0) return;
    const name = logName(this.#id, 'end', confirmed);
    const { bytes } = encodeLogObject(name, { revision: this.#order.applied, replaces: [] }, []);
    await this.#putLast(name, bytes, limits.bucketBeatMilliseconds);
  }

  /** See `BlobUse`. */
  async #leaveUse(): Promise<void> {
    const left = this.#order.servers.length > 1 ? this.#deps.use?.leave() : undefined;
    if (left !== undefined) await this.#putLast(leftUseName(this.#id), left, limits.bucketLeaseMilliseconds);
  }

  /** Does not hold up the end of the process for longer than that. */
  async #putLast(name: string, bytes: Uint8Array, milliseconds: number): Promise<void> {
    const { objects, clock } = this.#deps;
    const patience = new AbortController();
    const stop = clock.after(milliseconds, () => patience.abort());
    await objects.put(name, [bytes], { signal: patience.signal }).catch(() => {});
    stop();
  }
}

function rowOf(state: SessionState, { nodeName: node, isGuest = false }: LiveSessionDeps): Uint8Array {
  return encodeSession({ state, node, isGuest });
}

/** What is known from before, or nothing. */
async function startingRows({ kv, index, savedRows, indexMemoryBytes, random }: LiveSessionDeps): Promise<KnownRows> {
  const known = await savedRows.take(kv);
  if (known !== undefined) return known;
  await index.destroy();
  return {
    memory: new MemoryRows(sharesOf(indexMemoryBytes), BlobTable.create(random), undefined, true),
    ...{ index: await index.open(), usage: new SegmentUsage(), objects: [], revision: -1 },
  };
}

// One session of this node, with all its components. It registers in the metadata, starts its heartbeat, loads and
// follows the commit log, and only then becomes ready to serve.

import type { Clock } from '../../base/clock.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import { storeLimits } from '../../base/limits/store.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { ListOptions } from '../../base/store/blob-store.js';
import { TaskRunner } from '../../base/tasks/task-runner.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { present, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { BlobUses } from '../cas/encoding/blob-uses.js';
import type { ChunkSource, EncodingListener } from '../cas/encoding/encodable-store.js';
import { isEmptyBlob } from '../cas/files/open-blob.js';
import type { TemporaryFiles } from '../cas/files/temporary-files.js';
import { BlobTable } from '../cas/rows/blob-table.js';
import type { IndexDb, IndexHome } from '../cas/rows/index-db.js';
import { MemoryRows, sharesOf } from '../cas/rows/memory-rows.js';
import { SegmentUsage } from '../cas/rows/segment-usage.js';
import type { StoreReport } from '../cas/store-report.js';
import { CommitQueue } from '../cas/writes/commit-queue.js';
import { findLargeObject } from './blob-reader.js';
import { type BlobUse, inheritLeases, leaseHandOverName, markResumed } from './delete/blob-use.js';
import { DeadObjects } from './delete/dead-objects.js';
import { Deletions } from './delete/deletions.js';
import { TwoPhaseDelete } from './delete/two-phase-delete.js';
import {
  beatKey,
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
import { LazyCatalog } from './index/lazy-catalog.js';
import type { RunSizes } from './index/partitions.js';
import type { KeyBlocksHome } from './keys/key-blocks.js';
import { KeyIndex } from './keys/key-index.js';
import type { BucketProof } from './log/bucket-proof.js';
import { ChunkedReads } from './log/chunked-reads.js';
import { CommitLog } from './log/commit-log.js';
import { CommitWriter } from './log/commit-writer.js';
import { GenerationFence } from './log/generation-fence.js';
import { endOfSession, Heartbeat } from './log/heartbeat.js';
import { InlineObjects } from './log/inline-objects.js';
import { ObjectRows, type RowEvents } from './log/object-rows.js';
import { OpenReads } from './log/open-reads.js';
import type { KnownRows, SavedRows } from './log/saved-rows.js';
import { SessionChanges } from './log/session-changes.js';
import { IndexLoad } from './maintenance/index-load.js';
import { Rebuilder } from './maintenance/rebuilder.js';
import { RunWriter } from './maintenance/run-writer.js';
import { SessionMaintenance } from './maintenance/session-maintenance.js';
import type { ObjectCache } from './read-cache/object-cache.js';
import { SessionEncodings } from './session-encodings.js';
import { SessionKeyRecords } from './session-key-records.js';
import { SessionStore } from './session-store.js';
import { BlobItems } from './write/blob-items.js';
import { SessionCommits } from './write/session-commits.js';

/** Accumulated records of deleted or relocated blobs that trigger a scan for obsolete ones. */
const bucketRecordlessCountMin = 10_000;

export interface LiveSessionDeps {
  readonly kv: KvStore;
  readonly objects: ObjectStore;
  readonly cache: ObjectCache;
  readonly temporary: TemporaryFiles;
  readonly index: IndexHome;
  /** Without it, key records are read like small blobs, which suits a process that reads them at most once. */
  readonly keyBlocks?: KeyBlocksHome | undefined;
  readonly savedRows: SavedRows;
  /** As in `LocalStoreOptions`. */
  readonly indexMemoryBytes: number;
  readonly maintenanceIntervalMilliseconds: number;
  /** Undefined if the bucket is scrubbed only on request. */
  readonly scrubIntervalSeconds?: number | undefined;
  /** See `CommitWriterDeps`. */
  readonly commitWindowMilliseconds?: number | undefined;
  /** Overrides the default; see `PackerDeps`. */
  readonly recordlessMin?: number | undefined;
  /** Overrides the default. */
  readonly runSizes?: RunSizes | undefined;
  /** See `DeadObjects`. Default: 0. */
  readonly keepDeletedSeconds?: number | undefined;
  /** See `GenerationsDeps`. */
  readonly metadataLocation?: string | undefined;
  /** Undefined if no other server can use the metadata. */
  readonly proof: BucketProof | undefined;
  /** The node's display name. */
  readonly nodeName: string;
  /** See `TwoPhaseDeleteDeps`. */
  readonly findHeld: (blobs: readonly BlobHash[], areStandalone?: boolean) => Promise<readonly BlobHash[]>;
  /** Undefined unless the store is a cache with eviction. */
  readonly use: BlobUse | undefined;
  /** A guest has no clients and only does maintenance. */
  readonly isGuest?: boolean | undefined;
  /** The metadata is saved in the bucket, which retains every object that it lists. Disables generations. */
  readonly isMetadataInBucket?: boolean | undefined;
  /** Called like a listener of `ListableKeyRecords.onWritten`. */
  readonly onKeyRecord: (keyRecord: Digest) => void;
  /** Called for each blob that any node deletes. */
  readonly onBlobDeleted: () => void;
  /** Compresses the chunks that the server cuts from blobs before it uploads them. */
  readonly compressesChunks?: boolean | undefined;
  /** The part of compression and chunk sharing that outlives a session. */
  readonly encodings: EncodingListener & { readonly uses: Pick<BlobUses, 'touch'>; readonly chunks: ChunkSource };
  /** See `SessionChangesDeps`. */
  readonly shutdownDeadline?: AbortSignal | undefined;
  /** Runs the background work. Default: a runner of the store's own. */
  readonly tasks?: TaskRunner | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly report: StoreReport;
}

export class LiveSession {
  readonly store: SessionStore;
  readonly keyRecords: SessionKeyRecords;
  readonly encodings: SessionEncodings;
  readonly deletions: Deletions;
  readonly rebuilder: Rebuilder;
  readonly maintenance: SessionMaintenance;
  readonly fence: GenerationFence;
  readonly #id: string;
  readonly #index: IndexDb;
  readonly #keyIndex: KeyIndex | undefined;
  readonly #rows: ObjectRows;
  readonly #commitLog: CommitLog;
  readonly #heartbeat: Heartbeat;
  readonly #changes: SessionChanges;
  readonly #writer: CommitWriter;
  readonly #stopping = new AbortController();
  readonly #chunkedReads: ChunkedReads;
  readonly #indexLoad: IndexLoad;
  #upkeep: Promise<unknown> | undefined;

  private constructor(
    private readonly deps: LiveSessionDeps,
    id: string,
    begunAt: number,
    known: KnownRows,
    onSessionLost: () => void,
  ) {
    const { kv, objects, cache, temporary, encodings, clock, random, report } = deps;
    this.#id = id;
    const { memory, index, usage, objects: knownObjects, revision } = known;
    this.#index = index;
    const over = (err: unknown) => {
      if (this.#stopping.signal.aborted) return;
      report('warn', 'the bucket session has ended; opening a new one', { err });
      this.#stopping.abort();
      onSessionLost();
    };
    const { signal } = this.#stopping;
    if (deps.proof) {
      deps.proof.onMismatch = over;
      deps.proof.session = id;
    }
    // A guest checks or rebuilds the bucket, and must not rely on derived data.
    const usesRuns = !deps.isGuest && !deps.isMetadataInBucket;
    const queue = new CommitQueue();
    const catalog = new LazyCatalog({
      clock,
      signal,
      memory,
      index,
      usage,
      indexedTo: revision < 0 ? undefined : { segment: revision, offset: 0 },
      saveChangesMin: storeLimits.tableSaveChangesMin,
      // Commit log entries are durable in the bucket and the metadata before any node applies them.
      log: { end: () => ({ segment: this.#commitLog.applied, offset: 0 }), makeDurable: async () => {} },
    });
    const onStored = (stored: Digest) => {
      // With an expired lease, other nodes may have deleted the blob without this node's vote.
      if (this.#heartbeat.isValid) queue.announce(stored);
    };
    const keyRecordCommits = new CommitQueue();
    const onKeyRecord = (written: Digest) => {
      deps.onKeyRecord(written);
      keyRecordCommits.announce(written);
    };
    const reads = new OpenReads(() => this.#commitLog.applied);
    const chunkedReads = new ChunkedReads({ kv, clock, reads, session: id });
    this.#chunkedReads = chunkedReads;
    const events: RowEvents = {
      onStored,
      onKeyRecord,
      onKeyPlaced: (number, entry) => this.#keyIndex?.onKeyPlaced(number, entry),
      onChanged: (number) => this.maintenance.packer.onChanged(number),
      onRemoved: (number) => {
        this.#keyIndex?.onRemoved(number);
        this.maintenance.packer.onRemoved(number);
      },
      onBlobDeleted: deps.onBlobDeleted,
      onWritten(hash) {
        encodings.uses.touch(hash);
        deps.use?.onWritten(hash);
      },
      onUnchunked(hash, at) {
        chunkedReads.onUnchunked(hash, at);
        encodings.onUnchunked(hash);
      },
      // One check of the chunked blobs marks them for all nodes.
      onDamaged: () => void (this.isCoordinator && encodings.onDamaged()),
    };
    this.#rows = new ObjectRows(catalog, events, { objects: knownObjects, revision });
    this.#commitLog = new CommitLog({
      kv,
      objects,
      clock,
      random,
      rows: this.#rows,
      session: id,
      onSessionLost: over,
      onEnded: (session) => {
        const { use } = deps;
        if (use && session !== id) void inheritLeases({ objects, clock, signal: this.#stopping.signal }, use, session);
      },
      beforeLoad: async (registered) => {
        if (usesRuns && revision < 0) await this.#indexLoad.begin(registered);
      },
      onProof: () => void deps.proof?.respond(signal),
      onPrepared: (pending) => void twoPhaseDelete.vote(pending),
      onTrouble: (err) => report('warn', "following the bucket's commit log failed; retrying", { err }),
    });
    const changes = new SessionChanges({
      kv,
      clock,
      random,
      session: id,
      onSessionLost: over,
      shutdownDeadline: deps.shutdownDeadline,
      proof: deps.proof,
    });
    const progress = { applied: () => this.#commitLog.applied, confirmedChange: () => changes.confirmed };
    this.#heartbeat = new Heartbeat(
      { kv, clock, session: id, reading: () => reads.oldest, ...progress, onSessionLost: over },
      begunAt,
    );
    const fence = new GenerationFence({
      kv,
      objects,
      clock,
      random,
      report,
      session: id,
      commitLog: this.#commitLog,
      heartbeat: this.#heartbeat,
      signal: this.#stopping.signal,
      commitsCount: () => this.#writer.count,
      compareObjects: () => this.maintenance.lost.check(),
      metadataLocation: deps.metadataLocation,
      recover: () => this.#recover(),
      isOff: deps.isMetadataInBucket === true,
    });
    this.fence = fence;
    const inline = new InlineObjects({ kv, objects, rows: this.#rows, reads });
    const writer = new CommitWriter({
      objects,
      inline,
      cache,
      commitLog: this.#commitLog,
      changes,
      clock,
      session: id,
      windowMilliseconds: deps.commitWindowMilliseconds,
    });
    const twoPhaseDelete = new TwoPhaseDelete({
      commitLog: this.#commitLog,
      changes,
      writer,
      session: id,
      findHeld: deps.findHeld,
      isStoring: (hash) => commits.isStoring(hash) || keyRecordCommits.settled(hash) !== undefined,
      whenConverted: (hashes) => commits.whenConverted(hashes),
      findUsed: (blobs, seconds) => (deps.use === undefined ? blobs : deps.use.findUsed(blobs, seconds)),
    });
    const deadObjects = new DeadObjects({
      kv,
      objects,
      commitLog: this.#commitLog,
      fence,
      keepSeconds: deps.keepDeletedSeconds ?? 0,
      clock,
      random,
    });
    this.deletions = new Deletions({
      commitLog: this.#commitLog,
      rows: this.#rows,
      twoPhaseDelete,
      deadObjects,
      largeObjectOf: (hash) => findLargeObject(cache, this.#rows, hash),
    });
    // Maintenance stays within this session, while a client's handle may read its chunks in the next.
    const chunks: ChunkSource = { open: (hash) => this.store.openStored(hash) };
    const found = { kv, objects, cache, chunks, commitLog: this.#commitLog, rows: this.#rows };
    const want = (hash: BlobHash) => deps.use?.want(hash);
    const items = new BlobItems({ objects, temporary, session: id, compressesChunks: deps.compressesChunks === true });
    const writing = { ...found, heartbeat: this.#heartbeat, writer, twoPhaseDelete, queue, reads, want };
    const commits: SessionCommits = new SessionCommits({ ...writing, deadObjects });
    this.store = new SessionStore({
      ...writing,
      temporary,
      items,
      commits,
      deletions: this.deletions,
      fence,
      chunks: encodings.chunks,
      report,
      clock,
      isGuest: deps.isGuest === true,
      isBucketProven: () => this.#isBucketProven,
      onLost: () => this.maintenance.onLost(),
    });
    this.encodings = new SessionEncodings({
      ...writing,
      session: id,
      store: this.store,
      items,
      commits,
      fence,
      chunkedReads,
      reclaim: () => this.maintenance.reclaim(),
    });
    const tasks = deps.tasks ?? new TaskRunner({ clock, report });
    this.#keyIndex =
      deps.keyBlocks && new KeyIndex({ home: deps.keyBlocks, rows: this.#rows, cache, clock, tasks, signal });
    this.keyRecords = new SessionKeyRecords({
      keyIndex: this.#keyIndex,
      commitLog: this.#commitLog,
      rows: this.#rows,
      store: this.store,
      writer,
      commits: keyRecordCommits,
      fence,
      twoPhaseDelete,
    });
    this.#changes = changes;
    this.#writer = writer;
    this.rebuilder = new Rebuilder({
      ...found,
      fence,
      changes,
      clock,
      session: id,
      heartbeat: this.#heartbeat,
      commits,
      deletions: this.deletions,
    });
    const background = { ...found, changes, deadObjects, reads, session: id, clock, random, report, signal };
    const sizes = deps.runSizes ?? bucketLimits.sortedRuns;
    const runWriter = new RunWriter({ ...background, sizes });
    this.#indexLoad = new IndexLoad({
      ...background,
      sizes,
      runWriter,
      onSessionLost: over,
      announce: () =>
        changes.make({ success: [{ kind: 'put', key: sessionKey(id), value: rowOf('ready', deps, false) }] }),
      onLoaded: () => {
        chunkedReads.begin(this.#commitLog.applied);
        encodings.onMissedChanges();
      },
    });
    this.maintenance = new SessionMaintenance({
      ...background,
      fence,
      heartbeat: this.#heartbeat,
      inline,
      writer,
      isBucketProven: () => this.#isBucketProven,
      store: this.store,
      encodings,
      runWriter: usesRuns ? runWriter : undefined,
      tasks,
      mergesFullCommits: usesRuns,
      recordlessMin: deps.recordlessMin ?? bucketRecordlessCountMin,
      intervalMilliseconds: deps.maintenanceIntervalMilliseconds,
      scrubIntervalSeconds: deps.scrubIntervalSeconds,
    });
  }

  get #isBucketProven(): boolean {
    return this.deps.proof?.isProven ?? true;
  }

  /** The part of the blob index that is loaded; undefined once it is complete. */
  get loadedFraction(): number | undefined {
    return this.#rows.catalog.loader?.loadedFraction;
  }

  get checkedSince(): number {
    return this.#commitLog.checkedSince;
  }

  /** May have to read the index, which blocks the event loop. */
  hasIntact(hash: BlobHash): boolean {
    return this.#rows.catalog.hasIntact(hash);
  }

  /** Like `hasIntact`, but a damaged blob also counts, and so does one whose partition is not loaded. */
  has(hash: BlobHash): boolean {
    return isEmptyBlob(hash) || !this.#rows.catalog.isLoaded(hash) || this.#rows.catalog.has(hash);
  }

  /** See `ReachabilityDeps`. While the bucket lacks an object, an operator may still bring its blobs back. */
  areSomeDeleted(hashes: readonly BlobHash[]): boolean {
    if (!this.#commitLog.isWhole || !this.fence.isTrusted || this.difference.missing > 0) return false;
    // Lost objects are not counted before the proof.
    if (!this.#isBucketProven) return false;
    const present = hashes.filter((hash) => this.has(hash));
    return present.length < hashes.length && present.every((hash) => isEmptyBlob(hash) || this.hasIntact(hash));
  }

  hasSessionOf(node: string): boolean {
    return this.#commitLog.hasSessionOf(node);
  }

  /** See `CommitLog.isCoordinator`. False until the index is loaded. */
  get isCoordinator(): boolean {
    return this.encodings.isCoordinator;
  }

  get damagedCount(): number {
    return this.#rows.catalog.usage.damaged;
  }

  get difference(): Difference {
    return this.#commitLog.difference;
  }

  listDamaged(options: ListOptions): Promise<Digest[]> {
    return this.#rows.catalog.list({ ...options, damagedOnly: true });
  }

  /** Resolves when the session is ready. `onSessionLost` is called once if it fails; the caller must still close it. */
  static async open(deps: LiveSessionDeps, onSessionLost: () => void): Promise<LiveSession> {
    const { kv, clock, random } = deps;
    const id = uniqueName(random).slice(0, 16);
    const begunAt = clock.monotonic();
    const { succeeded } = await kv.txn({
      compares: [present(storeIdKey)],
      success: [
        { kind: 'put', key: sessionKey(id), value: rowOf('loading', deps, true) },
        { kind: 'put', key: beatKey(id), value: encodeNumber(0) },
        { kind: 'put', key: lastChangeKey(id), value: encodeNumber(0) },
      ],
    });
    if (!succeeded) {
      throw new CairnError(
        'failed_precondition',
        "the metadata no longer has the bucket's store id: see `cairn rebuild`",
      );
    }
    const known = await startingRows(deps);
    const session = new LiveSession(deps, id, begunAt, known, onSessionLost);
    try {
      await session.#begin(known.revision);
      return session;
    } catch (error) {
      await session.close();
      throw error;
    }
  }

  async #begin(knownRevision: number): Promise<void> {
    this.#heartbeat.start();
    if (this.#keyIndex) await this.#keyIndex.open(knownRevision);
    await this.#commitLog.load();
    this.#chunkedReads.begin(this.#commitLog.applied);
    const predecessor = await this.deps.use?.begin(this.#id, this.#commitLog.servers);
    this.#commitLog.follow();
    // A challenge may have arrived before the load.
    void this.deps.proof?.respond(this.#stopping.signal);
    await this.fence.open();
    await this.#changes.make({
      success: [
        { kind: 'put', key: sessionKey(this.#id), value: rowOf('ready', this.deps, this.#rows.catalog.isLoading) },
        { kind: 'put', key: rosterKey, value: textKey(this.#id) },
        { kind: 'put', key: headKey, value: textKey(this.#id) },
      ],
    });
    await this.#commitLog.until(() => this.#commitLog.ready.includes(this.#id));
    const { objects, clock } = this.deps;
    // Only now does this node vote on evictions.
    const marking = predecessor && markResumed({ objects, clock, signal: this.#stopping.signal }, predecessor);
    const maintaining = this.maintenance.run(this.#indexLoad.complete().then(() => this.#keyIndex?.start()));
    this.#upkeep = Promise.all([maintaining, this.deps.isGuest || this.fence.run(), marking]);
  }

  async #recover(): Promise<void> {
    const rebuilt = await this.rebuilder.recover(this.#stopping.signal);
    if (rebuilt === undefined) return;
    this.deps.report('warn', 'restored the blob index from the bucket', { ...rebuilt });
    this.deps.encodings.onMissedChanges();
  }

  /** All calls must have ended. */
  async close(): Promise<void> {
    const { isWhole, hasEnded } = this.#commitLog;
    this.#stopping.abort();
    await this.#markEnd();
    if (!hasEnded) await this.#handOverLeases();
    await this.#heartbeat.close();
    await this.#commitLog.close();
    await this.#upkeep;
    await this.maintenance.lost.settled();
    const change = this.#changes.next;
    // Ends the session explicitly; if this fails, the other nodes wait for it to time out. It precedes the checkpoint, whose
    // writing may outlast the deadline of a shutdown.
    await this.#changes.make({ success: endOfSession(this.#id), isForAnyBucket: true }).catch(() => {});
    if (isWhole) await this.#saveRows(change);
    await this.#index.close();
    await this.#keyIndex?.close(isWhole ? this.#commitLog.applied : undefined);
  }

  /** The checkpoint is usable only with metadata that has this change of the session. */
  async #saveRows(change: number): Promise<void> {
    const { savedRows, report } = this.deps;
    const objects = [...this.#rows.objects()];
    const manifest = { revision: this.#commitLog.applied, session: this.#id, change, objects };
    await savedRows
      .save(this.#rows.catalog, manifest)
      .catch((err: unknown) =>
        report('warn', 'saving the index checkpoint failed; the next start will be slower', { err }),
      );
  }

  /** Writes an empty object named with the final change count, to detect metadata that lost the last changes. */
  async #markEnd(): Promise<void> {
    const { confirmed } = this.#changes;
    // Without commits there is nothing that could be lost.
    if (this.#writer.count === 0) return;
    const name = logName(this.#id, 'end', confirmed);
    const { bytes } = encodeLogObject(name, { revision: this.#commitLog.applied, replaces: [] }, []);
    await this.#putLast(name, bytes, bucketLimits.bucketHeartbeatMilliseconds);
  }

  /** Hands this node's leases to the other nodes; see `BlobUse`. */
  async #handOverLeases(): Promise<void> {
    const left = this.#commitLog.servers.length > 1 ? this.deps.use?.leave() : undefined;
    if (left !== undefined)
      await this.#putLast(leaseHandOverName(this.#id), left, bucketLimits.bucketLeaseMilliseconds);
  }

  /** Best effort, with a timeout so that it cannot delay shutdown. */
  async #putLast(name: string, bytes: Uint8Array, milliseconds: number): Promise<void> {
    const { objects, clock } = this.deps;
    const timeout = new AbortController();
    const stop = clock.after(milliseconds, () => timeout.abort());
    await objects.put(name, [bytes], { signal: timeout.signal }).catch(() => {});
    stop();
  }
}

function rowOf(
  state: SessionState,
  { nodeName: node, isGuest = false }: LiveSessionDeps,
  isIndexing: boolean,
): Uint8Array {
  return encodeSession({ state, node, isGuest, index: isIndexing ? 'indexing' : 'indexed' });
}

/** Loads the checkpoint if there is a usable one; otherwise starts with an empty index. */
async function startingRows({ kv, index, savedRows, indexMemoryBytes, random }: LiveSessionDeps): Promise<KnownRows> {
  const known = await savedRows.take(kv);
  if (known !== undefined) return known;
  await index.destroy();
  return {
    memory: new MemoryRows(sharesOf(indexMemoryBytes), BlobTable.create(random), undefined, true),
    index: await index.open(),
    usage: new SegmentUsage(),
    objects: [],
    revision: -1,
  };
}

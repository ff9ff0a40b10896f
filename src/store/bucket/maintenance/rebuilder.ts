// Rebuilds the blob index from the bucket's contents after the metadata was lost or restored from a backup: it commits
// the blobs of all unregistered objects again. Other nodes may keep running, but only one session rebuilds at a time.
//
// Objects are imported oldest first, and each is deleted once its blobs are committed, so an interrupted rebuild can
// resume. A blob stays deleted if a later tombstone for it is found. It keeps the form that its record has.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { type BlobHash, hashesEqual, hashKey, hashOfKey } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { metadataLimits } from '../../../base/limits/metadata.js';
import type { ObjectStore, StoredObject } from '../../../lib/object-store/object-store.js';
import { keyText, textKey, unchanged } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import type { Deletions } from '../delete/deletions.js';
import { headKey, noDifference, objectKey, rebuildKey, sessionKey } from '../format/commit-log-rows.js';
import { decodeLargeObjectRecord, largeObjectBytes } from '../format/large-object.js';
import { sessionOf } from '../format/log-names.js';
import { type BlobItem, Contents, isPlaced, type PlacedEntry } from '../format/log-object.js';
import { recordIn } from '../format/record-in.js';
import type { CommitLog } from '../log/commit-log.js';
import type { GenerationFence } from '../log/generation-fence.js';
import type { Heartbeat } from '../log/heartbeat.js';
import type { LogObject } from '../log/object-rows.js';
import type { SessionChanges } from '../log/session-changes.js';
import type { SessionCommits } from '../write/session-commits.js';
import { type FindInBucketDeps, hasCopy, hasObject } from './find-in-bucket.js';
import { type Inventory, takeInventory } from './inventory.js';
import { findLostBlobs, type LostBlob, publishDifference } from './lost-objects.js';
import { readContents } from './orphans.js';

export interface RebuilderDeps extends FindInBucketDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'list' | 'get' | 'delete'>;
  readonly commitLog: CommitLog;
  readonly heartbeat: Pick<Heartbeat, 'hears'>;
  readonly fence: Pick<GenerationFence, 'refuseOtherDeployment' | 'isSuperseded' | 'isRecovering' | 'takeOver'>;
  readonly changes: SessionChanges;
  readonly commits: Pick<SessionCommits, 'import'>;
  readonly deletions: Pick<Deletions, 'delete'>;
  readonly clock: Clock;
  readonly session: string;
}

export interface RebuildOptions {
  readonly signal?: AbortSignal | undefined;
  /** Called before the import if the metadata is older than the bucket. */
  readonly onMetadataIncomplete?: () => Promise<void>;
}

export interface Rebuilt {
  /** The number and total size of the recovered blobs. */
  readonly blobs: number;
  readonly bytes: number;
  /** The number of indexed blobs that are no longer in the bucket. */
  readonly lost: number;
}

/** The unregistered objects, with the replacements and tombstones that apply to them. */
class Unregistered {
  /** Oldest first, after `sort`. */
  readonly objects: { readonly name: string; readonly bytes: number; readonly revision: number }[] = [];
  /** Objects that an unregistered pack replaces. */
  readonly replaced = new Set<string>();
  /** By `hashKey`: the latest revision of an unregistered object with a tombstone for the blob. */
  readonly tombstones = new Map<string, number>();
  /** By `hashKey`: the latest revision that a node had applied when it deleted the blob. */
  readonly #deletions = new Map<string, number>();
  /** By `hashKey`: the latest revision at which a blob was standalone, if the record that made it so may be gone. */
  readonly #standalone = new Map<string, number>();

  /** `isComplete`: the metadata lists every object that was ever committed, so these objects never took effect. */
  constructor(
    readonly isComplete: boolean,
    readonly dead: Inventory['dead'],
  ) {}

  add({ name, sizeBytes: bytes }: StoredObject, contents: Contents, isUnregistered: (name: string) => boolean): void {
    this.objects.push({ name, bytes, revision: contents.revision });
    for (const other of contents.replaces) if (isUnregistered(other)) this.replaced.add(other);
    this.addDeletions(contents);
    const isPack = contents.replaces.length > 0;
    for (const entry of contents.entries()) {
      if (entry.kind === 'deleted') keepLatest(this.tombstones, entry.hash, contents.revision);
      if (!((entry.kind === 'large' || (isPack && entry.kind === 'elsewhere')) && !entry.collectable)) continue;
      keepLatest(this.#standalone, entry.hash, revisionOf(contents));
    }
  }

  addDeletions(contents: Contents): void {
    for (const entry of contents.entries()) {
      if (entry.kind === 'deleted') keepLatest(this.#deletions, entry.hash, entry.knowing ?? contents.revision);
    }
  }

  sort(): this {
    this.objects.sort((a, b) => a.revision - b.revision);
    return this;
  }

  /** Whether the blob was deleted after the entry was made. */
  isDeletedSince({ hash, isConversion }: PlacedEntry, contents: Contents): boolean {
    // A conversion is about the blob as of the object's revision.
    return this.#isDeletedSince(hashKey(hash), isConversion ? contents.revision : revisionOf(contents));
  }

  #isDeletedSince(key: string, revision: number): boolean {
    return (this.#deletions.get(key) ?? -1) >= revision;
  }

  /** A record may have replaced a standalone one while its writer still took the blob for collectable. */
  isStandalone(hash: BlobHash): boolean {
    const revision = this.#standalone.get(hashKey(hash));
    return revision !== undefined && !this.#isDeletedSince(hashKey(hash), revision);
  }
}

function keepLatest(revisions: Map<string, number>, hash: BlobHash, revision: number): void {
  const key = hashKey(hash);
  revisions.set(key, Math.max(revisions.get(key) ?? 0, revision));
}

/** The earliest revision at which an object had effect. A pack holds its blobs as of its revision; a commit follows its own. */
function revisionOf({ revision, replaces }: Contents): number {
  return replaces.length > 0 ? revision : revision + 1;
}

export class Rebuilder {
  /** The revision at which the latest rebuild began. */
  #beganAt = 0;

  constructor(private readonly deps: RebuilderDeps) {}

  /**
   * Resolves when every readable blob is indexed. May be retried after a failure. Fails with `failed_precondition`
   * while servers with other metadata use the bucket.
   */
  async rebuild(options: RebuildOptions = {}): Promise<Rebuilt> {
    const { clock } = this.deps;
    while (!(await this.#tryToLock())) {
      await sleep(clock, bucketLimits.bucketHeartbeatMilliseconds, options.signal);
      throwIfCanceled(options.signal);
    }
    try {
      await this.#prepare(options.signal);
      return await this.#rebuild(options);
    } finally {
      await this.#unlock();
    }
  }

  /** The rebuild that a server has requested. Returns undefined if another session runs it, or has finished it. */
  async recover(signal: AbortSignal): Promise<Rebuilt | undefined> {
    if (!(await this.#tryToLock())) return undefined;
    try {
      await this.#prepare(signal);
      return this.deps.fence.isRecovering ? await this.#rebuild({ signal }) : undefined;
    } finally {
      await this.#unlock();
    }
  }

  /** The lock ends with its session. */
  async #tryToLock(): Promise<boolean> {
    const { kv, session } = this.deps;
    const row = await kv.get(rebuildKey);
    const holder = row && keyText(row.value);
    if (holder === session) return true;
    if (holder !== undefined && (await kv.get(sessionKey(holder))) !== undefined) return false;
    const put = { kind: 'put', key: rebuildKey, value: textKey(session) } as const;
    return (await kv.txn({ compares: [unchanged(rebuildKey, row)], success: [put] })).succeeded;
  }

  async #unlock(): Promise<void> {
    await this.deps.changes.make({ success: [{ kind: 'delete', range: { start: rebuildKey } }] });
  }

  async #prepare(signal: AbortSignal | undefined): Promise<void> {
    await this.deps.rows.catalog.waitWhileLoading();
    await this.deps.fence.refuseOtherDeployment(signal);
    await this.#awaitSilent(signal);
  }

  async #rebuild({ signal, onMetadataIncomplete = async () => {} }: RebuildOptions): Promise<Rebuilt> {
    const { kv, objects, fence } = this.deps;
    const { unregistered, dead, missing, isNewer } = await takeInventory(this.deps);
    this.#beganAt = this.deps.commitLog.applied;
    const isOlder = isNewer || fence.isSuperseded;
    if (isOlder) await onMetadataIncomplete();
    const found = await this.#readAll(unregistered, new Unregistered(!isOlder && missing.length === 0, dead), signal);
    const isMissing = new Set(missing.map(({ number }) => number));
    const deleted = this.#findDeletedChunked(found);
    let rebuilt = { blobs: 0, bytes: 0 };
    for (const { name } of found.objects) {
      throwIfCanceled(signal);
      if (!found.replaced.has(name)) {
        const taken = await this.#importObject(name, found, isMissing);
        rebuilt = { blobs: rebuilt.blobs + taken.blobs, bytes: rebuilt.bytes + taken.bytes };
      }
      await objects.delete([name]);
    }
    // Only after the import: these tombstones would otherwise hide copies in objects that are not imported yet.
    const gone = await findLostBlobs(this.deps, isMissing);
    // A deleted blob that is still whole stays, since a client may have relied on it after the restore.
    await this.#inSteps(deleted, undefined, async (blob) => {
      if (!(await hasCopy(this.deps, blob.hash, isMissing))) gone.push(blob);
    });
    const lost = await this.#forget(gone);
    await this.#dropObjects(missing);
    await fence.takeOver();
    await publishDifference(kv, noDifference);
    return { ...rebuilt, lost };
  }

  /** Waits for silent sessions to expire: those of crashed servers, and those restored from a backup. */
  async #awaitSilent(signal: AbortSignal | undefined): Promise<void> {
    const { commitLog, heartbeat, clock, session } = this.deps;
    while (commitLog.sessions.some((other) => other !== session && !heartbeat.hears(other))) {
      throwIfCanceled(signal);
      if (commitLog.hasEnded) throw new CairnError('unavailable', "this node's session has ended; try again");
      await sleep(clock, bucketLimits.bucketHeartbeatMilliseconds / 4, signal);
    }
  }

  /** Skips unreadable objects and leaves them in the bucket. */
  async #readAll(
    unregistered: readonly StoredObject[],
    found: Unregistered,
    signal: AbortSignal | undefined,
  ): Promise<Unregistered> {
    if (unregistered.length === 0) return found;
    const names = new Set(unregistered.map(({ name }) => name));
    await this.#readEach(unregistered, signal, (object, contents) =>
      found.add(object, contents, (name) => names.has(name)),
    );
    // Registered objects hold the later tombstones.
    await this.#readEach([...this.deps.rows.objects()], signal, (_, contents) => found.addDeletions(contents));
    return found.sort();
  }

  async #readEach<T extends { readonly name: string }>(
    objects: readonly T[],
    signal: AbortSignal | undefined,
    onRead: (object: T, contents: Contents) => void,
  ): Promise<void> {
    await this.#inSteps(objects, signal, async (object) => {
      const contents = await readContents(this.deps.objects, object.name).catch((error: unknown) => {
        if (errorCode(error) !== 'corrupt') throw error;
        return undefined;
      });
      if (contents !== undefined) onRead(object, contents);
    });
  }

  async #inSteps<T>(
    all: readonly T[],
    signal: AbortSignal | undefined,
    work: (one: T) => Promise<void>,
  ): Promise<void> {
    for (let at = 0; at < all.length; at += bucketLimits.bucketContentsAheadCountMax) {
      throwIfCanceled(signal);
      await Promise.all(all.slice(at, at + bucketLimits.bucketContentsAheadCountMax).map(work));
    }
  }

  /**
   * The chunked blobs that are indexed only because the metadata has lost their tombstones. Their chunks may have been
   * collected. Call it before the import, whose revisions are not comparable with those of the tombstones.
   */
  #findDeletedChunked({ isComplete, tombstones }: Unregistered): LostBlob[] {
    if (isComplete) return [];
    return [...tombstones].flatMap(([key, revision]) => {
      const hash = hashOfKey(key);
      const placed = this.deps.rows.placed(hash);
      return placed?.row.encoding === 'chunked' && placed.object.position <= revision
        ? [{ hash, row: placed.row }]
        : [];
    });
  }

  /** Deletes the lost blobs, except those that were stored again. Returns how many it deleted. */
  async #forget(lost: readonly LostBlob[]): Promise<number> {
    const { rows, deletions } = this.deps;
    const places = new Map(lost.map(({ hash, row }) => [hashKey(hash), row]));
    // Until all nodes have voted, a client may store the blob again.
    const isHeld = (hash: BlobHash) => !rows.isAt(hash, places.get(hashKey(hash))!);
    const hashes = lost.map(({ hash }) => hash);
    return (await deletions.delete(hashes, { isHeld })).filter(Boolean).length;
  }

  async #importObject(
    name: string,
    found: Unregistered,
    isMissing: ReadonlySet<number>,
  ): Promise<{ readonly blobs: number; readonly bytes: number }> {
    const bytes = await this.deps.objects.get(name);
    let taken = { blobs: 0, bytes: 0 };
    if (bytes === undefined) return taken;
    const contents = new Contents(name, bytes);
    const isKnown = (entry: PlacedEntry) =>
      entry.kind === 'keyRecord'
        ? this.#hasLaterKeyRecord(entry, contents, isMissing)
        : this.#isStored(entry, isMissing);
    const take = async (written: PlacedEntry) => {
      const { hash, collectable, encoding, isConversion } = written;
      // An entry that never took effect may be about a blob, or rely on chunks, that were deleted since.
      if (found.isComplete && (encoding === 'chunked' || (isConversion && !this.deps.rows.catalog.has(hash)))) return;
      const entry = collectable && found.isStandalone(hash) ? { ...written, collectable: undefined } : written;
      if (found.isDeletedSince(entry, contents) || (await isKnown(entry))) return;
      const item = await this.#itemOf(entry, bytes, name, found);
      if (item === undefined) return;
      await this.deps.commits.import(item);
      if (entry.kind === 'keyRecord') return;
      taken = { blobs: taken.blobs + 1, bytes: taken.bytes + (entry.collectable === 'chunk' ? 0 : entry.size) };
    };
    const step: Promise<void>[] = [];
    for (const entry of contents.entries()) {
      if (!isPlaced(entry)) continue;
      step.push(take(entry));
      if (step.length === bucketLimits.bucketCommitBlobsCountMax) await Promise.all(step.splice(0));
    }
    await Promise.all(step);
    return taken;
  }

  #hasLaterKeyRecord({ hash }: PlacedEntry, { revision }: Contents, isMissing: ReadonlySet<number>): boolean {
    const { rows } = this.deps;
    const row = rows.catalog.find(hash);
    if (row === undefined || row.damaged || isMissing.has(row.segment)) return false;
    const { name = '', position = 0 } = rows.object(row.segment) ?? {};
    // A record that this rebuild has imported came from an older object, whatever its new position.
    return position > revision && !(sessionOf(name) === this.deps.session && position > this.#beganAt);
  }

  async #isStored({ hash, collectable, encoding }: PlacedEntry, isMissing: ReadonlySet<number>): Promise<boolean> {
    const row = this.deps.rows.catalog.find(hash);
    // A client may have stored the blob again because a chunk is damaged.
    if (row?.encoding === 'chunked' && encoding !== 'chunked') return false;
    const isCollectable = row?.collectable !== undefined;
    return (collectable !== undefined || !isCollectable) && (await hasCopy(this.deps, hash, isMissing));
  }

  /** Undefined if the entry's bytes are damaged, gone, or about to be deleted. */
  async #itemOf(
    entry: PlacedEntry,
    bytes: Uint8Array,
    name: string,
    { dead }: Unregistered,
  ): Promise<BlobItem | undefined> {
    const { objects, rows } = this.deps;
    const { hash, size, kind, encoding, storedSize } = entry;
    const record = recordIn(bytes, entry.offset, name);
    if (record === undefined) return undefined;
    if (kind === 'large') {
      const large = decodeLargeObjectRecord(record);
      const isPresent =
        hashesEqual(large.digest.hash, hash) && (await hasObject(objects, large.name, largeObjectBytes(large)));
      if (!isPresent || dead.has(large.name)) return undefined;
    }
    const collectable = rows.collectableFor(hash, entry.collectable);
    return { entry: { kind, hash, size, collectable, encoding, storedSize }, record };
  }

  /** Unregisters the objects. */
  async #dropObjects(missing: readonly LogObject[]): Promise<void> {
    const { changes, session } = this.deps;
    const step = metadataLimits.kvOperationsCountMax / 2;
    for (let at = 0; at < missing.length; at += step) {
      const keys = missing.slice(at, at + step).map(({ name }) => objectKey(name));
      const deletes = keys.map((key) => ({ kind: 'delete', range: { start: key } }) as const);
      await changes.make({ success: [...deletes, { kind: 'put', key: headKey, value: textKey(session) }] });
    }
  }
}

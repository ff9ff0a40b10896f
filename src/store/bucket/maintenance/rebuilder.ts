// Takes the bucket's word for which blobs there are: stores again what only objects have that the metadata does not name. So everything
// is found again when the metadata was lost, or restored from an older backup. Other nodes may go on meanwhile.
//
// Objects are taken in from the oldest on, and each is deleted when its blobs are stored, so that a rebuild that was broken off goes on
// where it was. Blobs stay deleted if a deletion is found that knew them.

import { refuseWhenCanceled } from '../../../base/async/interruptible.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { type BlobHash, hashesEqual, hashKey } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ObjectStore, StoredObject } from '../../../lib/object-store/object-store.js';
import { textKey } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import { packedBlobRecord } from '../../cas/rows/blob-records.js';
import type { Deletions } from '../delete/deletions.js';
import { headKey, noDifference, objectKey } from '../format/commit-log-rows.js';
import { decodeOwnObject } from '../format/large-object.js';
import { Contents, isPlaced, type LogItem, type PlacedEntry } from '../format/log-object.js';
import { recordIn } from '../format/record-in.js';
import type { SharedOrder } from '../log/commit-log.js';
import type { GenerationFence } from '../log/generation-fence.js';
import type { Heartbeat } from '../log/heartbeat.js';
import type { LogObject } from '../log/object-rows.js';
import type { OwnChanges } from '../log/session-changes.js';
import type { SessionStore } from '../session-store.js';
import { type FindCopyDeps, hasCopy, hasObject } from './find-in-bucket.js';
import { takeInventory } from './inventory.js';
import { findLostBlobs, type LostBlob, noteDifference } from './lost-objects.js';
import { readContents } from './orphans.js';

export interface RebuilderDeps extends FindCopyDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'list' | 'get' | 'delete'>;
  readonly order: SharedOrder;
  readonly heartbeat: Pick<Heartbeat, 'hears'>;
  readonly fence: Pick<GenerationFence, 'refuseOtherDeployment' | 'isSuperseded' | 'takeOver'>;
  readonly changes: OwnChanges;
  readonly store: Pick<SessionStore, 'takeIn'>;
  readonly deletions: Pick<Deletions, 'delete'>;
  readonly clock: Clock;
  readonly session: string;
}

export interface RebuildOptions {
  readonly signal?: AbortSignal | undefined;
  /** Called before anything is taken in, if the metadata has forgotten something. */
  readonly onForgetful?: () => Promise<void>;
  /** Told how many bytes of objects there are to look at, and of each that was. */
  readonly onFound?: (bytes: number) => void;
  readonly onDone?: (bytes: number) => void;
}

export interface Rebuilt {
  /** Blobs that the metadata did not know, and their bytes. */
  readonly blobs: number;
  readonly bytes: number;
  /** Blobs that it knew, and that are not in the bucket any more. */
  readonly lost: number;
}

/** What the objects that the metadata does not name say of each other. */
class Unnamed {
  /** In the order in which they were made, after `sort`. */
  readonly objects: { readonly name: string; readonly bytes: number; readonly revision: number }[] = [];
  /** Those whose blobs others have, too. */
  readonly replaced = new Set<string>();
  /** The latest revision that was known to whoever has deleted the blob, by `hashKey`. */
  readonly #deletions = new Map<string, number>();

  add({ name, sizeBytes: bytes }: StoredObject, contents: Contents, isUnnamed: (name: string) => boolean): void {
    this.objects.push({ name, bytes, revision: contents.revision });
    for (const other of contents.replaces) if (isUnnamed(other)) this.replaced.add(other);
    this.addDeletions(contents);
  }

  addDeletions(contents: Contents): void {
    for (const entry of contents.entries()) {
      if (entry.kind !== 'deleted') continue;
      const key = hashKey(entry.hash);
      this.#deletions.set(key, Math.max(this.#deletions.get(key) ?? 0, entry.knowing ?? contents.revision));
    }
  }

  sort(): this {
    this.objects.sort((a, b) => a.revision - b.revision);
    return this;
  }

  /** Whether the blob was deleted after the object was made. */
  isDeletedSince(hash: BlobHash, { revision, replaces }: Contents): boolean {
    const deletedAt = this.#deletions.get(hashKey(hash)) ?? -1;
    // A pack has its blobs as they were at its revision, and a commit comes after it.
    return replaces.length > 0 ? deletedAt >= revision : deletedAt > revision;
  }
}

export class Rebuilder {
  readonly #deps: RebuilderDeps;

  constructor(deps: RebuilderDeps) {
    this.#deps = deps;
  }

  /**
   * Resolves when the metadata names all that can be read. May be called again after a failure. `failed_precondition` while servers
   * with other metadata use the bucket.
   */
  async rebuild({
    signal,
    onForgetful = async () => {},
    onFound = () => {},
    onDone = () => {},
  }: RebuildOptions = {}): Promise<Rebuilt> {
    const { kv, objects, fence } = this.#deps;
    await fence.refuseOtherDeployment(signal);
    await this.#awaitSilent(signal);
    const { unnamed, missing, isNewer } = await takeInventory(this.#deps);
    if (isNewer || fence.isSuperseded) await onForgetful();
    const found = await this.#readAll(unnamed, signal);
    onFound(found.objects.reduce((sum, { bytes }) => sum + bytes, 0));
    const isMissing = new Set(missing.map(({ number }) => number));
    let rebuilt = { blobs: 0, bytes: 0 };
    for (const { name, bytes } of found.objects) {
      refuseWhenCanceled(signal);
      if (!found.replaced.has(name)) {
        const taken = await this.#takeIn(name, found, isMissing);
        rebuilt = { blobs: rebuilt.blobs + taken.blobs, bytes: rebuilt.bytes + taken.bytes };
      }
      await objects.delete([name]);
      onDone(bytes);
    }
    // Not before all is taken in: an object that is not would seem to be older than these deletions.
    const lost = await this.#forget(await findLostBlobs(this.#deps, isMissing));
    await this.#dropObjects(missing);
    await fence.takeOver();
    await noteDifference(kv, noDifference);
    return { ...rebuilt, lost };
  }

  /** Servers that were killed, or that the metadata knows from a backup, seem to live until nothing was heard of them for long. */
  async #awaitSilent(signal: AbortSignal | undefined): Promise<void> {
    const { order, heartbeat, clock, session } = this.#deps;
    while (order.sessions.some((other) => other !== session && !heartbeat.hears(other))) {
      refuseWhenCanceled(signal);
      if (order.isOver) throw new CairnError('unavailable', 'this node is joining the others anew: try again');
      await sleep(clock, limits.bucketBeatMilliseconds / 4, signal);
    }
  }

  /** Leaves out objects that cannot be read. They stay as they are. */
  async #readAll(unnamed: readonly StoredObject[], signal: AbortSignal | undefined): Promise<Unnamed> {
    const found = new Unnamed();
    if (unnamed.length === 0) return found;
    const names = new Set(unnamed.map(({ name }) => name));
    await this.#readEach(unnamed, signal, (object, contents) => found.add(object, contents, (name) => names.has(name)));
    // What was deleted since is told by the others.
    await this.#readEach([...this.#deps.rows.objects()], signal, (_, contents) => found.addDeletions(contents));
    return found.sort();
  }

  async #readEach<T extends { readonly name: string }>(
    objects: readonly T[],
    signal: AbortSignal | undefined,
    onRead: (object: T, contents: Contents) => void,
  ): Promise<void> {
    await this.#inSteps(objects, signal, async (object) => {
      const contents = await readContents(this.#deps.objects, object.name).catch((error: unknown) => {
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
    for (let at = 0; at < all.length; at += limits.bucketContentsAheadCountMax) {
      refuseWhenCanceled(signal);
      await Promise.all(all.slice(at, at + limits.bucketContentsAheadCountMax).map(work));
    }
  }

  /** Deletes blobs, but for those that somebody has stored again. Returns how many. */
  async #forget(lost: readonly LostBlob[]): Promise<number> {
    const { rows, deletions } = this.#deps;
    const places = new Map(lost.map(({ hash, row }) => [hashKey(hash), row]));
    // Until all nodes have agreed that a blob goes, their clients may be told that it is there, or store it.
    const isHeld = (hash: BlobHash) => !rows.isAt(hash, places.get(hashKey(hash))!);
    const hashes = lost.map(({ hash }) => hash);
    return (await deletions.delete(hashes, { isHeld })).filter(Boolean).length;
  }

  async #takeIn(
    name: string,
    found: Unnamed,
    isMissing: ReadonlySet<number>,
  ): Promise<{ readonly blobs: number; readonly bytes: number }> {
    const bytes = await this.#deps.objects.get(name);
    let taken = { blobs: 0, bytes: 0 };
    if (bytes === undefined) return taken;
    const contents = new Contents(name, bytes);
    const isKnown = (entry: PlacedEntry) =>
      entry.kind === 'note' ? this.#hasLaterNote(entry, contents, isMissing) : this.#isStored(entry, isMissing);
    const take = async (entry: PlacedEntry) => {
      if (found.isDeletedSince(entry.hash, contents) || (await isKnown(entry))) return;
      const item = await this.#itemOf(entry, bytes, name);
      if (item === undefined) return;
      await this.#deps.store.takeIn(entry.hash, item);
      if (entry.kind === 'note') return;
      taken = { blobs: taken.blobs + 1, bytes: taken.bytes + entry.size };
    };
    const step: Promise<void>[] = [];
    for (const entry of contents.entries()) {
      if (!isPlaced(entry)) continue;
      step.push(take(entry));
      if (step.length === limits.bucketCommitBlobsCountMax) await Promise.all(step.splice(0));
    }
    await Promise.all(step);
    return taken;
  }

  #hasLaterNote({ hash }: PlacedEntry, { revision }: Contents, isMissing: ReadonlySet<number>): boolean {
    const { rows } = this.#deps;
    const row = rows.catalog.find(hash);
    if (row === undefined || row.damaged || isMissing.has(row.segment)) return false;
    return (rows.object(row.segment)?.position ?? 0) > revision;
  }

  async #isStored({ hash, collectable }: PlacedEntry, isMissing: ReadonlySet<number>): Promise<boolean> {
    const isPartOnly = this.#deps.rows.catalog.find(hash)?.collectable === true;
    return (collectable === true || !isPartOnly) && (await hasCopy(this.#deps, hash, isMissing));
  }

  /** Undefined if its bytes are damaged, or gone. */
  async #itemOf(entry: PlacedEntry, bytes: Uint8Array, name: string): Promise<LogItem | undefined> {
    const { hash, size, kind } = entry;
    const collectable = entry.collectable && this.#deps.rows.staysPart(hash);
    const record = recordIn(bytes, entry.offset, name);
    if (record === undefined) return undefined;
    if (kind === 'packed') {
      return { entry: { kind, hash, size, collectable }, record: packedBlobRecord(hash, record.payload, collectable) };
    }
    if (kind === 'note') return { entry: { kind, hash, size, collectable }, record };
    const own = decodeOwnObject(record);
    const isThere = hashesEqual(own.digest.hash, hash) && (await hasObject(this.#deps.objects, own.object, size));
    return isThere ? { entry: { kind, hash, size, collectable }, record } : undefined;
  }

  /** The metadata names these objects no more. */
  async #dropObjects(missing: readonly LogObject[]): Promise<void> {
    const { changes, session } = this.#deps;
    const step = limits.kvOperationsCountMax / 2;
    for (let at = 0; at < missing.length; at += step) {
      const keys = missing.slice(at, at + step).map(({ name }) => objectKey(name));
      const deletes = keys.map((key) => ({ kind: 'delete', range: { start: key } }) as const);
      await changes.make({ success: [...deletes, { kind: 'put', key: headKey, value: textKey(session) }] });
    }
  }
}

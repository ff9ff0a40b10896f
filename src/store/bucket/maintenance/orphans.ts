// Orphan collection: finds objects that nothing refers to, left by a node that crashed before it registered or deleted
// them. A log object is deleted only if all its blobs exist elsewhere. No blob data is deleted while the metadata is
// older than the bucket, because restored metadata does not list every live object.

import { type BlobHash, hashKey, parseHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { kib } from '../../../base/units.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { KvStore } from '../../../meta/kv.js';
import { findLargeObject } from '../blob-reader.js';
import { leaseHandOverFolder } from '../delete/blob-use.js';
import type { DeadObjects } from '../delete/dead-objects.js';
import { largeFolder } from '../format/large-object.js';
import { sessionOf } from '../format/log-names.js';
import { Contents, contentsBytesOf } from '../format/log-object.js';
import type { CommitLog } from '../log/commit-log.js';
import { type FindInBucketDeps, hasCopy } from './find-in-bucket.js';
import { type Inventory, isSessionOver } from './inventory.js';

/** Size of the first read of an object's table of contents, unless the table is known to be longer. */
export const bucketContentsReadBytes = 64 * kib;

export interface OrphansDeps extends FindInBucketDeps {
  readonly kv: Pick<KvStore, 'get'>;
  readonly objects: Pick<ObjectStore, 'list' | 'get' | 'deleteUnfinished'>;
  readonly commitLog: CommitLog;
  readonly deadObjects: DeadObjects;
}

const nothingMissing: ReadonlySet<number> = new Set();

export class Orphans {
  constructor(private readonly deps: OrphansDeps) {}

  /** Passes the orphans to `DeadObjects`, and aborts abandoned multipart uploads. */
  async sweep(inventory: Inventory): Promise<void> {
    const { kv, commitLog, deadObjects, objects } = this.deps;
    const left: string[] = [];
    for await (const { name } of objects.list(leaseHandOverFolder))
      if (!commitLog.isLive(sessionOf(name)) && !inventory.dead.has(name)) left.push(name);
    deadObjects.add(left, commitLog.applied);
    // A lost object may hold the only references to other objects.
    if (inventory.isNewer || inventory.missing.length > 0 || !(await commitLog.recheckLostObjects())) return;
    const redundant: string[] = [];
    /** Blobs that exist only in unregistered objects, which are therefore retained. */
    const retained = new Set<string>();
    let isAllRead = true;
    for (const { name } of inventory.unregistered) {
      const lacking = await this.#findLacking(name);
      if (lacking === undefined) isAllRead = false;
      else if (lacking.length === 0) redundant.push(name);
      for (const hash of lacking ?? []) retained.add(hashKey(hash));
    }
    deadObjects.add(
      [...redundant, ...(isAllRead ? await this.#findLarge(retained, inventory.dead) : [])],
      commitLog.applied,
    );
    await objects.deleteUnfinished(largeFolder, (name) => isSessionOver(kv, sessionOf(name)));
  }

  /** The blobs that exist only in this log object. Undefined if it is unreadable, in which case it is retained. */
  async #findLacking(name: string): Promise<BlobHash[] | undefined> {
    const contents = await readContents(this.deps.objects, name).catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      return 'damaged' as const;
    });
    if (contents === 'damaged') return undefined;
    const lacking: BlobHash[] = [];
    for (const entry of contents?.entries() ?? []) {
      if (entry.kind !== 'packed' && entry.kind !== 'large') continue;
      // A conversion that never took effect must not preserve a blob that was deleted since.
      if (entry.isConversion && !this.deps.rows.catalog.has(entry.hash)) continue;
      if (!(await hasCopy(this.deps, entry.hash, nothingMissing))) lacking.push(entry.hash);
    }
    return lacking;
  }

  /** Finds the large objects of ended sessions that no record points to. */
  async #findLarge(retained: ReadonlySet<string>, dead: Inventory['dead']): Promise<string[]> {
    const { kv, objects, commitLog } = this.deps;
    const hasEnded = new Map<string, boolean>();
    const found: string[] = [];
    for await (const { name } of objects.list(largeFolder)) {
      if (commitLog.hasEnded) return [];
      if (dead.has(name)) continue;
      const session = sessionOf(name);
      if (!hasEnded.has(session)) {
        hasEnded.set(session, await isSessionOver(kv, session));
        // Apply everything that the session has committed.
        await commitLog.catchUp();
      }
      if (hasEnded.get(session) && !(await this.#isReferred(name, retained))) found.push(name);
    }
    return found;
  }

  async #isReferred(name: string, retained: ReadonlySet<string>): Promise<boolean> {
    const { cache, rows } = this.deps;
    const hash = parseHash(name.slice(name.lastIndexOf('-') + 1));
    if (retained.has(hashKey(hash))) return true;
    if (rows.catalog.find(hash)?.large !== true) return false;
    const current = await findLargeObject(cache, rows, hash);
    // If the current object is unknown, retain all objects with this hash.
    return current === undefined || current.name === name;
  }
}

/** Reads a table of contents. Undefined if the object is gone; throws `corrupt` if the table is damaged. */
export async function readContents(objects: Pick<ObjectStore, 'get'>, name: string): Promise<Contents | undefined> {
  const start = await objects.get(name, { start: 0, end: bucketContentsReadBytes });
  if (start === undefined) return undefined;
  const length = contentsBytesOf(name, start);
  if (length <= start.length) return new Contents(name, start);
  const whole = await objects.get(name, { start: 0, end: length });
  return whole && new Contents(name, whole);
}

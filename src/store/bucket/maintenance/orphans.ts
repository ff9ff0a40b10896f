// Finds objects in the bucket that nothing refers to: what a node was about to store when it died, and what it had not deleted yet. An
// object of the log goes only if all its blobs are there without it, and nothing goes as long as the metadata knows less than the bucket:
// metadata that was restored from a backup does not name all that it should.

import { type BlobHash, hashKey, parseHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { KvStore } from '../../../meta/kv.js';
import { findOwnObject } from '../blob-reader.js';
import { leftUseFolder } from '../delete/blob-use.js';
import type { Garbage } from '../delete/dead-objects.js';
import { largeFolder } from '../format/large-object.js';
import { sessionOf } from '../format/log-names.js';
import { Contents, contentsBytesOf } from '../format/log-object.js';
import type { SharedOrder } from '../log/commit-log.js';
import { type FindCopyDeps, hasCopy } from './find-in-bucket.js';
import { type Inventory, isSessionOver } from './inventory.js';

export interface LeftoversDeps extends FindCopyDeps {
  readonly kv: Pick<KvStore, 'get'>;
  readonly objects: Pick<ObjectStore, 'list' | 'get' | 'deleteUnfinished'>;
  readonly order: SharedOrder;
  readonly garbage: Garbage;
}

const nothingMissing: ReadonlySet<number> = new Set();

export class Leftovers {
  readonly #deps: LeftoversDeps;

  constructor(deps: LeftoversDeps) {
    this.#deps = deps;
  }

  /** Hands what it finds over to be deleted. */
  async sweep(inventory: Inventory): Promise<void> {
    const { kv, order, garbage, objects } = this.#deps;
    const left: string[] = [];
    for await (const { name } of objects.list(leftUseFolder)) if (!order.isLive(sessionOf(name))) left.push(name);
    garbage.add(left, order.applied);
    // What a lost object says may be all that refers to others.
    if (inventory.isNewer || inventory.missing.length > 0 || !(await order.knowsAll())) return;
    const needless: string[] = [];
    /** Blobs that only the objects know which stay. */
    const kept = new Set<string>();
    let isAllRead = true;
    for (const { name } of inventory.unnamed) {
      const lacking = await this.#findLacking(name);
      if (lacking === undefined) isAllRead = false;
      else if (lacking.length === 0) needless.push(name);
      for (const hash of lacking ?? []) kept.add(hashKey(hash));
    }
    garbage.add([...needless, ...(isAllRead ? await this.#findLarge(kept) : [])], order.applied);
    await objects.deleteUnfinished(largeFolder, (name) => isSessionOver(kv, sessionOf(name)));
  }

  /** The blobs that would be lost with an object of the log. Undefined for one that cannot be read, and stays. */
  async #findLacking(name: string): Promise<BlobHash[] | undefined> {
    const contents = await readContents(this.#deps.objects, name).catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      return 'damaged' as const;
    });
    if (contents === 'damaged') return undefined;
    const lacking: BlobHash[] = [];
    for (const { kind, hash } of contents?.entries() ?? []) {
      const isBlob = kind === 'packed' || kind === 'own';
      if (isBlob && !(await hasCopy(this.#deps, hash, nothingMissing))) lacking.push(hash);
    }
    return lacking;
  }

  /** Objects that had a blob alone, and that no record refers to. */
  async #findLarge(kept: ReadonlySet<string>): Promise<string[]> {
    const { kv, objects, order } = this.#deps;
    const isOver = new Map<string, boolean>();
    const found: string[] = [];
    for await (const { name } of objects.list(largeFolder)) {
      if (order.isOver) return [];
      const session = sessionOf(name);
      if (!isOver.has(session)) {
        isOver.set(session, await isSessionOver(kv, session));
        // From now on this node knows all that the session has done.
        await order.catchUp();
      }
      if (isOver.get(session) && !(await this.#isReferred(name, kept))) found.push(name);
    }
    return found;
  }

  async #isReferred(name: string, kept: ReadonlySet<string>): Promise<boolean> {
    const { cache, rows } = this.#deps;
    const hash = parseHash(name.slice(name.lastIndexOf('-') + 1));
    if (kept.has(hashKey(hash))) return true;
    if (rows.catalog.find(hash)?.large !== true) return false;
    const current = await findOwnObject(cache, rows, hash);
    // If it cannot be found out which one it is, all stay.
    return current === undefined || current === name;
  }
}

/** Undefined for an object that is gone. `corrupt` if it does not begin with its contents. */
export async function readContents(objects: Pick<ObjectStore, 'get'>, name: string): Promise<Contents | undefined> {
  const start = await objects.get(name, { start: 0, end: limits.bucketContentsReadBytes });
  if (start === undefined) return undefined;
  const length = contentsBytesOf(name, start);
  if (length <= start.length) return new Contents(name, start);
  const whole = await objects.get(name, { start: 0, end: length });
  return whole && new Contents(name, whole);
}

// Finds out whether blobs are part of a public file or tree. Clients resolve a name, and then read its nodes and content by
// digest, so a reader of public namespaces may read those blobs, and no others.
//
// The first query marks the blobs of all public names, as GC does, and later ones apply the metadata's changes. Each result is
// exact for a revision that is at least as new as the query. Only that first query waits for a marking: the marks follow the
// changes while nobody asks, and their replacement is built in the background.

import { createHmac } from 'node:crypto';
import { Batcher } from '../../base/async/batcher.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashKey, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { ContentKind } from '../../base/held-content.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { isWithin } from '../../base/names/namespace.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { keyText, prefixRange } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';
import { Reachability } from '../../store/gc/reachability.js';
import type { Marks, Root, RootKind } from '../../store/gc/root.js';
import { manifestsReferrer } from '../file/file-roots.js';
import { decodeFileRow, decodeVersionRow, fileKeys } from '../file/file-rows.js';
import { decodeVersion, treeNameKeys } from '../tree/tree-name-rows.js';
import { treeRoots } from '../tree/tree-roots.js';
import type { NamespaceCatalog } from './namespace-catalog.js';

/** Marking from scratch drops the marks of deleted names, and finds the blobs below a node that has been repaired. */
export const publicMarksMillisecondsMax = 1_800_000;
/** Without a query, the marks are dropped at this age. */
export const idlePublicMarksMillisecondsMax = 24 * 3_600_000;
/** Blobs in the queries that wait, as they do while the marks are built. */
export const waitingBlobsCountMax = 262_144;

export interface PublicContentDeps {
  readonly kv: KvStore;
  readonly store: Pick<BlobStore, 'open'>;
  readonly catalog: Pick<NamespaceCatalog, 'all'>;
  readonly clock: Clock;
  readonly random: Random;
}

/** Returns the hash that marks a root of a tree or a manifest, or a file's row. No blob can have that hash. */
type SecretMark = (kind: ContentKind | 'row', id: Uint8Array) => BlobHash;

interface PublicMarks {
  /** The public namespaces, as JSON. */
  readonly namespaces: string;
  /** When the last marking from scratch began, or one in the background ended. Undefined while one runs in the background. */
  since: number | undefined;
  reachability: Reachability;
}

export class PublicContent {
  #marks: PublicMarks | undefined;
  #isFollowing = false;
  readonly #queries = new Batcher<readonly BlobHash[], boolean>({
    select: (queue) => queue,
    run: async (batch) => {
      const blobs = batch.flatMap(({ request }) => request);
      const others = await this.#reachability(blobs.length > 0).findUnreachable(blobs);
      if (!this.#isFollowing) this.deps.clock.after(metadataLimits.kvHistoryMilliseconds / 2, () => this.#follow());
      this.#isFollowing = true;
      const hidden = new Set(others.map(hashKey));
      for (const { request, resolve } of batch) resolve(!request.some((blob) => hidden.has(hashKey(blob))));
    },
  });

  #waitingCount = 0;
  readonly #secretMark: SecretMark;

  constructor(private readonly deps: PublicContentDeps) {
    // A public file may have the bytes of a node that references private blobs, so roots get marks of their own.
    const secret = deps.random.bytes(16);
    this.#secretMark = (kind, id) => toHash(createHmac('sha256', secret).update(kind).update(id).digest());
  }

  /**
   * Whether each of the blobs is part of a version of a public file or tree. For `tree` and `manifest`, it must be the root of
   * one. Throws `overloaded` if too many queries wait.
   */
  async hasAll(blobs: readonly BlobHash[], kind: ContentKind): Promise<boolean> {
    const count = blobs.length + 1;
    if (this.#waitingCount + count > waitingBlobsCountMax)
      throw new CairnError('overloaded', 'too many reads of public content are waiting');
    this.#waitingCount += count;
    try {
      return await this.#queries.add(kind === 'blob' ? blobs : blobs.map((root) => this.#secretMark(kind, root)));
    } finally {
      this.#waitingCount -= count;
    }
  }

  /** Applies the metadata's changes before its history loses them. After a failure, the next query tries again. */
  #follow(): void {
    this.#isFollowing = false;
    if (this.#ageOf(this.#marks) >= idlePublicMarksMillisecondsMax) this.#marks = undefined;
    else this.#queries.add([]).catch(() => {});
  }

  #ageOf(marks: PublicMarks | undefined): number {
    return marks?.since === undefined ? 0 : this.deps.clock.monotonic() - marks.since;
  }

  #reachability(mayRenew: boolean): Reachability {
    const { kv, clock, catalog } = this.deps;
    const opened = catalog.all.flatMap(({ namespace, isPublic }) => (isPublic ? [namespace] : []));
    const namespaces = JSON.stringify(opened);
    const unmarked = () => new Reachability({ kv, clock, kinds: publicRoots(this.deps, opened, this.#secretMark) });
    if (this.#marks?.namespaces !== namespaces)
      this.#marks = { namespaces, since: clock.monotonic(), reachability: unmarked() };
    else if (mayRenew && this.#ageOf(this.#marks) >= publicMarksMillisecondsMax)
      void this.#renew(this.#marks, unmarked());
    return this.#marks.reachability;
  }

  async #renew(marks: PublicMarks, next: Reachability): Promise<void> {
    marks.since = undefined;
    // The old marks are still right, so they stay in use if this fails.
    marks.reachability = await next.findUnreachable([]).then(
      () => next,
      () => marks.reachability,
    );
    marks.since = this.deps.clock.monotonic();
  }
}

/** A file counts by its row by name, because a move changes no other row that GC reads. */
function publicRoots(
  { kv, store }: PublicContentDeps,
  namespaces: readonly string[],
  secretMark: SecretMark,
): RootKind[] {
  const trees = treeRoots(store);
  const publicRoot = (name: string, mark: (marks: Marks) => Promise<unknown>): Root => ({
    async mark(marks) {
      if (isWithin(namespaces, name)) await mark(marks);
      // What an unreadable node references stays private.
      return true;
    },
    label: async () => ({ kind: 'file', name }),
  });
  const treeRoot = (item: KeyValue) => {
    const { name, tree } = decodeVersion(item.value);
    return publicRoot(name, (marks) => {
      marks.add(secretMark('tree', tree));
      return trees.root(item).mark(marks);
    });
  };
  const fileRoot = ({ value, createRevision }: KeyValue) => {
    const { name, fileId, versions, latest } = decodeFileRow(value);
    return publicRoot(name, async (marks) => {
      const markVersion = ({ manifest }: typeof latest) => {
        marks.add(secretMark('manifest', manifest.root));
        return manifestsReferrer(store, [manifest.root]).mark(marks);
      };
      // A later change of the row adds at most its latest version. Listing all of them for each would take quadratic time.
      const isNewRow = marks.enter(secretMark('row', Buffer.from(`${fileId} ${createRevision}`)));
      if (versions === 1 || !isNewRow) return markVersion(latest);
      for await (const row of rowsIn(kv, prefixRange(fileKeys.versions(fileId))))
        await markVersion(decodeVersionRow(row.value));
    });
  };
  // The prefix of `site` also covers the rows of `site2`.
  const outermost = namespaces.filter((name) => !namespaces.some((other) => other !== name && name.startsWith(other)));
  return outermost.flatMap((namespace) => [
    { prefix: keyText(treeNameKeys.versions(namespace)).slice(0, -1), groupOf: trees.groupOf, root: treeRoot },
    { prefix: keyText(fileKeys.byName(namespace)), groupOf: (key) => key, root: fileRoot },
  ]);
}

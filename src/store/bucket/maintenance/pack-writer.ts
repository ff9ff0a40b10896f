// Writes packs. Any node may pack any objects. One transaction registers the pack and unregisters the objects it
// replaces, on condition that all are still registered. A node that sees only the pack must reach the same rows as one
// that saw the originals, so a pack also carries entries without a record: the flags of blobs stored elsewhere, and tombstones for blobs
// that an older object may still hold.

import { allDone } from '../../../base/async/all-done.js';
import { concurrently } from '../../../base/async/concurrently.js';
import { forEachInTurns } from '../../../base/async/for-each-in-turns.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import { hashKey } from '../../../base/digest.js';
import { assert, CairnError, errorCode } from '../../../base/errors.js';
import type { NewRecord } from '../../../lib/log/record.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { present, textKey } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import { type DeadObjects, encodeReplaced } from '../delete/dead-objects.js';
import { encodeObjectRow, headKey, objectKey, replacedKey } from '../format/commit-log-rows.js';
import { logName } from '../format/log-names.js';
import { Contents, type Entry, encodeLogObject, hintOf, isPlaced, type LogItem } from '../format/log-object.js';
import { recordIn } from '../format/record-in.js';
import type { CommitLog } from '../log/commit-log.js';
import { type InlineObjects, readInlineObject } from '../log/inline-objects.js';
import type { LogObject, ObjectRows } from '../log/object-rows.js';
import type { SessionChanges } from '../log/session-changes.js';
import type { ObjectCache } from '../read-cache/object-cache.js';
import type { SessionStore } from '../session-store.js';
import type { Mentions } from './mentions.js';

/** Objects that a repack reads concurrently. More than `bucketCommitsConcurrencyMax`, so that it outruns the writer. */
export const bucketPackReadsConcurrencyMax = 32;

export interface PackWriterDeps {
  readonly kv: Pick<KvStore, 'get'>;
  readonly objects: Pick<ObjectStore, 'get' | 'delete'>;
  readonly cache: ObjectCache;
  readonly inline: Pick<InlineObjects, 'put' | 'add'>;
  readonly commitLog: CommitLog;
  readonly rows: ObjectRows;
  readonly changes: SessionChanges;
  readonly session: string;
  readonly deadObjects: Pick<DeadObjects, 'recordSize'>;
  readonly store: Pick<SessionStore, 'damaged'>;
}

interface Source {
  readonly object: LogObject;
  readonly revision: number;
  /** An entry lacks its record if that is damaged. */
  readonly items: readonly { readonly entry: Entry; readonly record: NewRecord | undefined }[];
  readonly wasCached?: true;
}

export class PackWriter {
  readonly #reads = new Semaphore(bucketPackReadsConcurrencyMax);
  #count = 0;

  /** `onSkipped` is called for an object that is unreadable or contains a damaged blob. */
  constructor(
    private readonly deps: PackWriterDeps,
    private readonly onSkipped: (object: LogObject) => void,
  ) {}

  /** Replaces the objects with one pack, and returns whether it did. With `mentions`, it drops obsolete entries without a record. */
  async write(chosen: readonly LogObject[], mentions?: Mentions): Promise<boolean> {
    const { commitLog, rows } = this.deps;
    // Fail early if the metadata is unreachable, since the pack could not be registered.
    await commitLog.catchUp();
    const read = (object: LogObject) =>
      this.#reads.run(async () => {
        if (commitLog.hasEnded || !rows.has(object.name)) return undefined;
        const source = await this.#read(object);
        if (source === undefined) this.onSkipped(object);
        return source;
      });
    const found = await concurrently(chosen, bucketPackReadsConcurrencyMax, undefined, read);
    if (commitLog.hasEnded) return false;
    const sources = found.filter((source) => source !== undefined);
    const { catalog } = rows;
    if (catalog.isLoading || !catalog.isInMemory)
      for (const { items } of sources) await catalog.preload(items.map(({ entry }) => entry.hash));
    await commitLog.recheckLostObjects();
    // This node has no rows for an object that it failed to read earlier, so packing it would drop live blobs.
    const known = sources.filter(({ object }) => !commitLog.isLost(object.name));
    for (const source of known) await this.#reportDamage(source);
    return known.length > 0 && this.#pack(known, mentions);
  }

  async #reportDamage({ object, items }: Source): Promise<void> {
    const { rows, store } = this.deps;
    const reports = items.flatMap(({ entry, record }) => {
      if (record !== undefined || !isPlaced(entry)) return [];
      const row = rows.catalog.find(entry.hash);
      if (row?.segment !== object.number || row.offset !== entry.offset || row.damaged) return [];
      return store.damaged(entry.hash, row, new CairnError('corrupt', `${object.name} is damaged at ${row.offset}`));
    });
    await allDone(reports);
  }

  async #read(object: LogObject): Promise<Source | undefined> {
    const { kv, objects, cache } = this.deps;
    const cached = await decodeSource(object, await cache.readIfCached(object.name, object.bytes));
    if (cached?.items.every(({ entry, record }) => record || !isPlaced(entry))) return { ...cached, wasCached: true };
    return decodeSource(object, (await objects.get(object.name)) ?? (await readInlineObject(kv, object.name)));
  }

  async #pack(sources: readonly Source[], mentions: Mentions | undefined): Promise<boolean> {
    const { objects, cache, inline, commitLog, changes, session } = this.deps;
    // Collect the items without yielding, so that all reflect this revision.
    const revision = commitLog.applied;
    const items = this.#collectItems(sources, mentions);
    if (items === undefined) return false;
    assert(!this.#omitsLiveRecord(sources, items), 'a pack has every live record of the objects that it replaces');
    const replaces = sources.map(({ object }) => object.name);
    for (const { object } of sources) this.deps.deadObjects.recordSize(object.name, object.bytes);
    const name = logName(session, `p${++this.#count}`, changes.confirmed);
    const { bytes, contents } = encodeLogObject(name, { revision, replaces }, items);
    const isStored = await inline.put(name, { bytes, contents });
    // Recent blobs stay cached, for their readers and for the next merge.
    if (sources.some(({ wasCached }) => wasCached)) cache.keep(name, bytes);
    let isApplied = false;
    commitLog.expect(name, {
      contents,
      onEntry() {},
      onApplied: () => {
        isApplied = true;
      },
    });
    const row = {
      bytes: bytes.length,
      contentsBytes: contents.length,
      contents: isStored ? undefined : contents,
      packedAt: revision,
    };
    try {
      const isMade = await changes.make({
        compares: replaces.map((replaced) => present(objectKey(replaced))),
        success: [
          { kind: 'put', key: objectKey(name), value: encodeObjectRow(row) },
          { kind: 'put', key: headKey, value: textKey(session) },
          { kind: 'put', key: replacedKey(name), value: encodeReplaced(replaces) },
          ...replaces.map((replaced) => ({ kind: 'delete', range: { start: objectKey(replaced) } }) as const),
        ],
      });
      if (!isMade) {
        await objects.delete([name]);
        return false;
      }
      await commitLog.until(() => isApplied);
      if (!isStored) inline.add(name);
    } finally {
      commitLog.removeObserver(name);
    }
    return true;
  }

  /** The pack's entries and records. Undefined if a source has a damaged live blob and must be left alone. */
  #collectItems(sources: readonly Source[], mentions: Mentions | undefined): LogItem[] | undefined {
    const { rows } = this.deps;
    const { catalog } = rows;
    const numbers = new Set(sources.map(({ object }) => object.number));
    const hasUnknownUpTo = hasObjectUpTo(
      rows.objects(),
      (other) => !numbers.has(other.number) && !mentions?.covers(other),
    );
    const items: LogItem[] = [];
    /** By `hashKey`. */
    const carried = new Set<string>();
    for (const { object, revision, items: found } of sources) {
      for (const { entry, record } of found) {
        const { hash, kind } = entry;
        const row = catalog.find(hash);
        if (row !== undefined && numbers.has(row.segment)) {
          if (row.segment !== object.number || !isPlaced(entry) || row.offset !== entry.offset) continue;
          if (row.damaged || record === undefined) {
            this.onSkipped(object);
            return undefined;
          }
          const { collectable, size, encoding, storedSize } = row;
          items.push({ entry: { kind: entry.kind, hash, size, collectable, encoding, storedSize }, record });
          continue;
        }
        const key = hashKey(hash);
        if (carried.has(key) || (row === undefined && kind !== 'deleted')) continue;
        // Only an object at or before this position can contradict the entry.
        const position = row === undefined ? object.position : rows.object(row.segment)?.position;
        const isNeeded = position === undefined || hasUnknownUpTo(position) || mentions?.contradict(hash, row);
        if (!isNeeded && !this.#isNeededHint(object, entry, row)) continue;
        carried.add(key);
        if (row !== undefined) {
          const { collectable, damaged, encoding } = row;
          items.push({ entry: { kind: 'elsewhere', hash, collectable, damaged, encoding: hintOf(encoding) } });
        } else if (kind === 'deleted') {
          items.push({ entry: { kind, hash, knowing: entry.knowing ?? revision } });
        }
      }
    }
    // Keep key records contiguous, so that listing them fetches no blobs.
    const isBlob = ({ entry }: LogItem) => Number(entry.kind !== 'keyRecord');
    return items.sort((a, b) => isBlob(a) - isBlob(b));
  }

  #omitsLiveRecord(sources: readonly Source[], packed: readonly LogItem[]): boolean {
    const records = new Set(packed.map(({ record }) => record));
    return sources.some(({ object, items }) =>
      items.some(({ entry, record }) => {
        if (!isPlaced(entry) || (record !== undefined && records.has(record))) return false;
        const row = this.deps.rows.catalog.find(entry.hash);
        return row?.segment === object.number && row.offset === entry.offset;
      }),
    );
  }

  /** Whether the entry marks its blob as incompressible, and the blob's own entry may be too old to do so. */
  #isNeededHint(source: LogObject, entry: Entry, row: BlobRow | undefined): boolean {
    if (entry.kind !== 'elsewhere' || entry.encoding === undefined || row?.encoding !== entry.encoding) return false;
    const home = this.deps.rows.object(row.segment);
    return !home?.isPack || home.position < source.position;
  }
}

/** Verifies all records. Undefined if the object is missing, or its table of contents is damaged. */
async function decodeSource(object: LogObject, bytes: Uint8Array | undefined): Promise<Source | undefined> {
  if (bytes === undefined) return undefined;
  try {
    const contents = new Contents(object.name, bytes);
    const items: Source['items'][number][] = [];
    await forEachInTurns(contents.entries(), (entry) => {
      items.push({ entry, record: isPlaced(entry) ? recordIn(bytes, entry.offset, object.name) : undefined });
    });
    return { object, revision: contents.revision, items };
  } catch (error) {
    if (errorCode(error) === 'corrupt') return undefined;
    throw error;
  }
}

/** Returns a test for whether a wanted object is at or before a position. The oldest come first, so it rarely reads far. */
function hasObjectUpTo(objects: Iterable<LogObject>, isWanted: (object: LogObject) => boolean) {
  const iterator = objects[Symbol.iterator]();
  let oldest = Number.POSITIVE_INFINITY;
  return (position: number): boolean => {
    while (oldest > position) {
      const next = iterator.next();
      if (next.done) return false;
      if (isWanted(next.value)) oldest = Math.min(oldest, next.value.position);
    }
    return true;
  };
}

// Packing is the bucket's compaction: it merges small log objects into larger ones and drops dead blobs. Any node may
// pack any objects. One transaction registers the pack and unregisters the objects it replaces, on condition that all
// are still registered. A node that sees only the pack must reach the same rows as one that saw the originals, so a
// pack also carries remarks: the flags of blobs stored elsewhere, and tombstones for blobs that an older object may
// still hold.
//
// Remarks would accumulate with every deletion. When there are many, the packer reads what all objects mention (see
// `Mentions`), and repacks the objects that are mostly remarks without those that nothing contradicts.

import { concurrently } from '../../../base/async/concurrently.js';
import { hashKey } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { present, textKey } from '../../../meta/keys.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import { encodeReplaced } from '../delete/dead-objects.js';
import { encodeObjectRow, headKey, objectKey, replacedKey } from '../format/commit-log-rows.js';
import { largeNameBytesMax } from '../format/large-object.js';
import { logName, sessionOf } from '../format/log-names.js';
import { Contents, type Entry, encodeLogObject, hintOf, isPlaced, type LogItem } from '../format/log-object.js';
import { recordIn } from '../format/record-in.js';
import { type InlineObjects, readInlineObject } from '../log/inline-objects.js';
import type { LogObject } from '../log/object-rows.js';
import type { SessionChanges } from '../log/session-changes.js';
import { Mentions, type MentionsDeps } from './mentions.js';
import { readContents } from './orphans.js';

export interface PackerDeps extends MentionsDeps {
  readonly objects: Pick<ObjectStore, 'get' | 'delete' | 'list'>;
  readonly inline: Pick<InlineObjects, 'put' | 'add'>;
  readonly changes: SessionChanges;
  readonly session: string;
  /** The number of new remarks that triggers a scan for obsolete ones. */
  readonly remarksMin: number;
}

/** The same threshold as a fraction of all rows, since a scan costs about as much as a start without a checkpoint. */
const remarksFractionMin = 0.25;

interface Source {
  readonly object: LogObject;
  readonly bytes: Uint8Array;
  readonly contents: Contents;
}

export class Packer {
  /** Names of objects that are unreadable or contain damaged blobs. */
  readonly #skipped = new Set<string>();
  /** The lowest number of remarks since the last scan. */
  #remarksKept = 0;
  #count = 0;
  #backlog = 0;

  constructor(private readonly deps: PackerDeps) {}

  /** The small objects that waited to be merged when the last round began. */
  get backlog(): number {
    return this.#backlog;
  }

  /** Runs one round of packing if it is worthwhile. Returns whether it did any work. */
  async packSome(): Promise<boolean> {
    const candidates = this.#candidates();
    const chosen = choosePack(candidates);
    const isSmall = ({ bytes }: Candidate) => bytes <= limits.bucketPackBytesMax / limits.bucketPackObjectsCountMin;
    this.#backlog = chosen.length === 0 ? 0 : candidates.filter(isSmall).length;
    if (chosen.length === 0) return !this.deps.rows.catalog.isLoading && this.#forgetRemarks();
    try {
      return await this.#packAll(chosen);
    } catch (error) {
      // A full bucket refuses the pack. Objects without live blobs can be replaced without writing to it.
      const isDead = ({ bytes, contentsBytes, liveBytes }: LogObject & Candidate) =>
        liveBytes === contentsBytes && bytes > contentsBytes;
      const [dead] = splitPacks(this.#candidates().filter(isDead));
      if (dead === undefined) throw error;
      return this.#packAll(dead);
    }
  }

  /** Repacks every node's objects that conversions or deletions have left with many dead bytes. */
  async reclaim(): Promise<void> {
    const isWasteful = ({ name, bytes, liveBytes, entriesCount }: LogObject & Candidate) =>
      !this.#skipped.has(name) &&
      bytes - liveBytes > Math.max(limits.thoroughCompactionDeadFraction * bytes, entriesCount * largeNameBytesMax);
    // A second round covers the objects of a pack that has lost to another one.
    for (let round = 0; round < 2; round++) {
      for (const batch of splitPacks(this.#measured(() => true).filter(isWasteful))) await this.#packAll(batch);
    }
  }

  /** Repacks every node's objects that hold deleted or replaced blobs. Returns how many could not be repacked. */
  async purge(): Promise<number> {
    const { objects, rows } = this.deps;
    const dead: (LogObject & Candidate)[] = [];
    for (const object of this.#measured(({ bytes, contentsBytes }) => bytes > contentsBytes)) {
      const isDead = (entry: Entry) => {
        const row = rows.catalog.find(entry.hash);
        return isPlaced(entry) && (row?.segment !== object.number || row.offset !== entry.offset);
      };
      const contents = await readContents(objects, object.name);
      if ([...(contents?.entries() ?? [])].some(isDead)) dead.push(object);
    }
    for (const batch of splitPacks(dead)) {
      // One object that cannot be packed must not block the others.
      if (!(await this.#packAll(batch))) for (const one of batch) await this.#packAll([one]);
    }
    return dead.filter(({ name }) => rows.has(name)).length;
  }

  /** Drops obsolete remarks if enough have accumulated. Returns whether it scanned for them. */
  async #forgetRemarks(): Promise<boolean> {
    const { rows, remarksMin } = this.deps;
    const countAll = () => this.#candidates().reduce((sum, { remarksCount }) => sum + remarksCount, 0);
    const count = countAll();
    this.#remarksKept = Math.min(this.#remarksKept, count);
    const isDue = count - this.#remarksKept >= Math.max(remarksMin, remarksFractionMin * rows.catalog.usage.rows);
    const mentions = isDue ? await Mentions.read(this.deps) : undefined;
    if (mentions === undefined) return false;
    const isFull = ({ entriesCount, remarksCount }: LogObject) => 2 * remarksCount > entriesCount;
    for (const batch of splitPacks(this.#candidates().filter(isFull))) await this.#packAll(batch, mentions);
    this.#remarksKept = countAll();
    return true;
  }

  async #packAll(chosen: readonly LogObject[], mentions?: Mentions): Promise<boolean> {
    const { commitLog } = this.deps;
    // Fail early if the metadata is unreachable, since the pack could not be registered.
    await commitLog.catchUp();
    const read = async (object: LogObject) => {
      if (commitLog.hasEnded || !this.deps.rows.has(object.name)) return undefined;
      const source = await this.#read(object);
      if (source === undefined) this.#skipped.add(object.name);
      return source;
    };
    const found = await concurrently(chosen, limits.bucketPackReadsConcurrencyMax, undefined, read);
    if (commitLog.hasEnded) return false;
    const sources = found.filter((source) => source !== undefined);
    const { catalog } = this.deps.rows;
    if (catalog.isLoading || !catalog.isInMemory)
      for (const { contents } of sources) await catalog.preload(contents.hashes());
    await commitLog.recheckLostObjects();
    // This node has no rows for an object that it failed to read earlier, so packing it would drop live blobs.
    const known = sources.filter(({ object }) => !commitLog.isLost(object.name));
    return known.length > 0 && this.#pack(known, mentions);
  }

  #candidates(): (LogObject & Candidate)[] {
    const { commitLog, rows, session } = this.deps;
    // Until all rows are loaded, the objects of other sessions would appear to be mostly dead.
    const maintains = (writer: string) => (rows.catalog.isLoading ? writer === session : commitLog.maintains(writer));
    return this.#measured(({ name }) => !this.#skipped.has(name) && maintains(sessionOf(name)));
  }

  #measured(isWanted: (object: LogObject) => boolean): (LogObject & Candidate)[] {
    const { rows } = this.deps;
    return [...rows.objects()].filter(isWanted).map((object) => ({
      ...object,
      liveBytes: object.contentsBytes + rows.catalog.usage.blobBytes(object.number),
    }));
  }

  async #read(object: LogObject): Promise<Source | undefined> {
    const { kv, objects } = this.deps;
    const bytes = (await objects.get(object.name)) ?? (await readInlineObject(kv, object.name));
    if (bytes === undefined) return undefined;
    try {
      return { object, bytes, contents: new Contents(object.name, bytes) };
    } catch (error) {
      if (errorCode(error) === 'corrupt') return undefined;
      throw error;
    }
  }

  async #pack(sources: readonly Source[], mentions: Mentions | undefined): Promise<boolean> {
    const { objects, inline, commitLog, changes, session } = this.deps;
    // Collect the items without yielding, so that all reflect this revision.
    const revision = commitLog.applied;
    const items = this.#collectItems(sources, mentions);
    if (items === undefined) return false;
    const replaces = sources.map(({ object }) => object.name);
    const name = logName(session, `p${++this.#count}`, changes.confirmed);
    const { bytes, contents } = encodeLogObject(name, { revision, replaces }, items);
    const isStored = await inline.put(name, { bytes, contents });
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
    /** The position of the oldest object that is neither replaced nor covered by `mentions`. */
    let oldestUnknown = Number.POSITIVE_INFINITY;
    for (const other of rows.objects()) {
      if (!numbers.has(other.number) && !mentions?.covers(other)) {
        oldestUnknown = Math.min(oldestUnknown, other.position);
      }
    }
    const items: LogItem[] = [];
    /** By `hashKey`. */
    const remarked = new Set<string>();
    for (const { object, bytes, contents } of sources) {
      for (const entry of contents.entries()) {
        const { hash, kind } = entry;
        const row = catalog.find(hash);
        if (row !== undefined && numbers.has(row.segment)) {
          if (row.segment !== object.number || !isPlaced(entry) || row.offset !== entry.offset) continue;
          const record = row.damaged ? undefined : recordIn(bytes, row.offset, object.name);
          if (record === undefined) {
            this.#skipped.add(object.name);
            return undefined;
          }
          const { collectable, size, encoding, storedSize } = row;
          items.push({ entry: { kind: entry.kind, hash, size, collectable, encoding, storedSize }, record });
          continue;
        }
        const key = hashKey(hash);
        if (remarked.has(key) || (row === undefined && kind !== 'deleted')) continue;
        // Only an object at or before this position can contradict the remark.
        const position = row === undefined ? object.position : rows.object(row.segment)?.position;
        const isNeeded = position === undefined || oldestUnknown <= position || mentions?.contradict(hash, row);
        if (!isNeeded && !this.#isNeededHint(object, entry, row)) continue;
        remarked.add(key);
        if (row !== undefined) {
          const { collectable, damaged, encoding } = row;
          items.push({ entry: { kind: 'elsewhere', hash, collectable, damaged, encoding: hintOf(encoding) } });
        } else if (kind === 'deleted') {
          items.push({ entry: { kind, hash, knowing: entry.knowing ?? contents.revision } });
        }
      }
    }
    // Keep key records contiguous, so that listing them fetches no blobs.
    const isBlob = ({ entry }: LogItem) => Number(entry.kind !== 'keyRecord');
    return items.sort((a, b) => isBlob(a) - isBlob(b));
  }

  /** Whether the entry marks its blob as incompressible, and the blob's own entry may be too old to do so. */
  #isNeededHint(source: LogObject, entry: Entry, row: BlobRow | undefined): boolean {
    if (entry.kind !== 'elsewhere' || entry.encoding === undefined || row?.encoding !== entry.encoding) return false;
    const home = this.deps.rows.object(row.segment);
    return !home?.isPack || home.position < source.position;
  }
}

interface Candidate extends Pick<LogObject, 'bytes'> {
  /** An upper bound on the bytes that a pack would copy: the live records and the table of contents. */
  readonly liveBytes: number;
}

/**
 * Size-tiered selection. Small objects come first, and a larger one joins only a pack that already has as many bytes,
 * which bounds write amplification. Otherwise an object that is mostly dead is packed alone, which at least halves it.
 */
export function choosePack<T extends Candidate>(candidates: readonly T[]): T[] {
  const { bucketPackBytesMax, bucketPackObjectsCountMin, bucketPackObjectsCountMax, bucketCommitBytesMax } = limits;
  const { bucketPackReadBytesMax } = limits;
  const bySize = candidates
    .filter(({ bytes }) => bytes <= bucketPackReadBytesMax)
    .sort((a, b) => a.liveBytes - b.liveBytes);
  let count = 0;
  let total = 0;
  let read = 0;
  while (count < bySize.length && count < bucketPackObjectsCountMax) {
    const { bytes, liveBytes } = bySize[count]!;
    if (total + liveBytes > bucketPackBytesMax || liveBytes > Math.max(total, bucketCommitBytesMax)) break;
    if (read + bytes > bucketPackReadBytesMax) break;
    total += liveBytes;
    read += bytes;
    count++;
  }
  if (count >= bucketPackObjectsCountMin) return bySize.slice(0, count);
  return bySize.filter(({ bytes, liveBytes }) => bytes > bucketCommitBytesMax / 4 && liveBytes < bytes / 2).slice(0, 1);
}

/** Splits the objects into runs that each fit one pack. */
function* splitPacks<T extends Candidate>(candidates: readonly T[]): Generator<T[]> {
  const { bucketPackBytesMax, bucketPackObjectsCountMax, bucketPackReadBytesMax } = limits;
  let batch: T[] = [];
  let [total, read] = [0, 0];
  for (const candidate of candidates) {
    const { bytes, liveBytes } = candidate;
    if (bytes > bucketPackReadBytesMax) continue;
    const isFull = total + liveBytes > bucketPackBytesMax || read + bytes > bucketPackReadBytesMax;
    if (isFull || batch.length === bucketPackObjectsCountMax) {
      if (batch.length > 0) yield batch;
      batch = [];
      [total, read] = [0, 0];
    }
    batch.push(candidate);
    [total, read] = [total + liveBytes, read + bytes];
  }
  if (batch.length > 0) yield batch;
}

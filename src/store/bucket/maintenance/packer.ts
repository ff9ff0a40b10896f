// Gathers small objects of the log into larger ones, and leaves dead blobs behind. Any node may pack any objects: the pack gets its
// place only if all that it replaces are still named, and in the same step these are named no more. Nodes that know the old objects
// move their rows. One that meets only the pack must come to the same rows, so a pack also has remarks: what the objects have said
// about blobs that lie elsewhere, and about deleted ones that an older object may still have.
//
// Remarks would add up with every blob that was ever deleted. So when many have come, it is looked once what all objects mention, and
// objects that are mostly remarks are packed again, without those that nothing contradicts any more.

import { hashKey } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { present, textKey } from '../../../meta/keys.js';
import { packedBlobRecord } from '../../cas/rows/blob-records.js';
import { encodeReplaced } from '../delete/dead-objects.js';
import { encodeObjectRow, headKey, objectKey, replacedKey } from '../format/commit-log-rows.js';
import { logName, sessionOf } from '../format/log-names.js';
import { Contents, type Entry, encodeLogObject, isPlaced, type LogItem } from '../format/log-object.js';
import { recordIn } from '../format/record-in.js';
import { type InlineObjects, readInlineObject } from '../log/inline-objects.js';
import type { LogObject } from '../log/object-rows.js';
import type { OwnChanges } from '../log/session-changes.js';
import { Mentions, type MentionsDeps } from './mentions.js';
import { readContents } from './orphans.js';

export interface PackerDeps extends MentionsDeps {
  readonly objects: Pick<ObjectStore, 'get' | 'delete' | 'list'>;
  readonly inline: Pick<InlineObjects, 'put' | 'add'>;
  readonly changes: OwnChanges;
  readonly session: string;
  /** So many remarks must have come before it is looked which are needed. */
  readonly remarksMin: number;
}

/** The same as a part of all blobs: to look costs about as much as a first start does. */
const remarksPartMin = 0.25;

interface Source {
  readonly object: LogObject;
  readonly bytes: Uint8Array;
  readonly contents: Contents;
}

export class Packer {
  readonly #deps: PackerDeps;
  /** Objects that cannot be read as a whole, or have damaged blobs, by name. */
  readonly #spared = new Set<string>();
  /** How many remarks there were after the last look, or fewer since. */
  #remarksKept = 0;
  #count = 0;

  constructor(deps: PackerDeps) {
    this.#deps = deps;
  }

  /** Packs once, if that is worth it. Returns whether it was. */
  async packSome(): Promise<boolean> {
    const chosen = choosePack(this.#candidates());
    if (chosen.length === 0) return this.#forgetRemarks();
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

  /** Packs every object that holds bytes of deleted or replaced blobs, whichever node looks after it. Returns how many are left. */
  async purge(): Promise<number> {
    const { objects, rows } = this.#deps;
    const dead: (LogObject & Candidate)[] = [];
    for (const object of this.#measured(({ bytes, contentsBytes }) => bytes > contentsBytes)) {
      const isDead = (entry: Entry) => {
        const row = rows.catalog.find(entry.hash);
        return isPlaced(entry) && (row?.segment !== object.number || row.offset !== entry.offset);
      };
      const contents = await readContents(objects, object.name);
      if ([...(contents?.entries() ?? [])].some(isDead)) dead.push(object);
    }
    for (const some of splitPacks(dead)) {
      // One object that cannot be packed must not keep the others.
      if (!(await this.#packAll(some))) for (const one of some) await this.#packAll([one]);
    }
    return dead.filter(({ name }) => rows.has(name)).length;
  }

  /** Returns whether it has looked which remarks are needed. */
  async #forgetRemarks(): Promise<boolean> {
    const { rows, remarksMin } = this.#deps;
    const countAll = () => this.#candidates().reduce((sum, { remarksCount }) => sum + remarksCount, 0);
    const count = countAll();
    this.#remarksKept = Math.min(this.#remarksKept, count);
    const isDue = count - this.#remarksKept >= Math.max(remarksMin, remarksPartMin * rows.catalog.usage.rows);
    const mentions = isDue ? await Mentions.read(this.#deps) : undefined;
    if (mentions === undefined) return false;
    const isFull = ({ entriesCount, remarksCount }: LogObject) => 2 * remarksCount > entriesCount;
    for (const some of splitPacks(this.#candidates().filter(isFull))) await this.#packAll(some, mentions);
    this.#remarksKept = countAll();
    return true;
  }

  async #packAll(chosen: readonly LogObject[], mentions?: Mentions): Promise<boolean> {
    const { order } = this.#deps;
    // While the metadata is away, a pack gets no place.
    await order.catchUp();
    const sources: Source[] = [];
    for (const object of chosen) {
      if (order.isOver) return false;
      const source = await this.#read(object);
      if (source === undefined) this.#spared.add(object.name);
      else sources.push(source);
    }
    // A node that knows too little would leave out what others need: all blobs of an object that it could not read before.
    await order.knowsAll();
    const known = sources.filter(({ object }) => !order.isLost(object.name));
    return known.length > 0 && this.#pack(known, mentions);
  }

  #candidates(): (LogObject & Candidate)[] {
    const { order } = this.#deps;
    return this.#measured(({ name }) => !this.#spared.has(name) && order.looksAfter(sessionOf(name)));
  }

  #measured(isWanted: (object: LogObject) => boolean): (LogObject & Candidate)[] {
    const { rows } = this.#deps;
    return [...rows.objects()].filter(isWanted).map((object) => ({
      ...object,
      liveBytes: object.contentsBytes + rows.catalog.usage.blobBytes(object.number),
    }));
  }

  async #read(object: LogObject): Promise<Source | undefined> {
    const { kv, objects } = this.#deps;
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
    const { objects, inline, order, changes, session } = this.#deps;
    // All rows are looked at in one step, that of this revision.
    const revision = order.applied;
    const items = this.#gather(sources, mentions);
    if (items === undefined) return false;
    const replaces = sources.map(({ object }) => object.name);
    const name = logName(session, `p${++this.#count}`, changes.confirmed);
    const { bytes, contents } = encodeLogObject(name, { revision, replaces }, items);
    const isStored = await inline.put(name, { bytes, contents });
    let isApplied = false;
    order.expect(name, {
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
      await order.until(() => isApplied);
      if (!isStored) inline.add(name);
    } finally {
      order.forgetWitness(name);
    }
    return true;
  }

  /** What the pack has to say. Undefined if an object must be left as it is. */
  #gather(sources: readonly Source[], mentions: Mentions | undefined): LogItem[] | undefined {
    const { rows } = this.#deps;
    const { catalog } = rows;
    const numbers = new Set(sources.map(({ object }) => object.number));
    /** Where the oldest object stands that stays, and may say anything. */
    let oldestUnknown = Number.POSITIVE_INFINITY;
    for (const other of rows.objects()) {
      if (!numbers.has(other.number) && !mentions?.covers(other)) {
        oldestUnknown = Math.min(oldestUnknown, other.position);
      }
    }
    const items: LogItem[] = [];
    /** By `hashKey`. */
    const said = new Set<string>();
    for (const { object, bytes, contents } of sources) {
      for (const entry of contents.entries()) {
        const { hash, kind } = entry;
        const row = catalog.find(hash);
        if (row !== undefined && numbers.has(row.segment)) {
          if (row.segment !== object.number || !isPlaced(entry) || row.offset !== entry.offset) continue;
          const record = row.damaged ? undefined : recordIn(bytes, row.offset, object.name);
          if (record === undefined) {
            this.#spared.add(object.name);
            return undefined;
          }
          const { collectable, size } = row;
          items.push({
            entry: { kind: entry.kind, hash, size, collectable },
            record: kind === 'packed' ? packedBlobRecord(hash, record.payload, collectable) : record,
          });
          continue;
        }
        const key = hashKey(hash);
        if (said.has(key) || (row === undefined && kind !== 'deleted')) continue;
        // What came later than this knew better.
        const position = row === undefined ? object.position : rows.object(row.segment)?.position;
        const isNeeded = position === undefined || oldestUnknown <= position || mentions?.contradict(hash, row);
        if (!isNeeded) continue;
        said.add(key);
        if (row !== undefined) {
          items.push({ entry: { kind: 'elsewhere', hash, collectable: row.collectable, damaged: row.damaged } });
        } else if (kind === 'deleted') {
          items.push({ entry: { kind, hash, knowing: entry.knowing ?? contents.revision } });
        }
      }
    }
    // Notes lie side by side: whoever wants all of them need not fetch the blobs between them.
    const isBlob = ({ entry }: LogItem) => Number(entry.kind !== 'note');
    return items.sort((a, b) => isBlob(a) - isBlob(b));
  }
}

interface Candidate extends Pick<LogObject, 'bytes'> {
  /** The most that a pack would take over: what rows point to, and what the object says of others. */
  readonly liveBytes: number;
}

/**
 * Which objects are worth packing together. Small ones go first, and a larger one only joins as many bytes as it has itself: so each
 * byte is copied a few times at most. An object that is mostly dead goes alone, and so shrinks by half.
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

/** Splits objects so that each run of them is small enough for a pack. */
function* splitPacks<T extends Candidate>(candidates: readonly T[]): Generator<T[]> {
  const { bucketPackBytesMax, bucketPackObjectsCountMax, bucketPackReadBytesMax } = limits;
  let some: T[] = [];
  let [total, read] = [0, 0];
  for (const candidate of candidates) {
    const { bytes, liveBytes } = candidate;
    if (bytes > bucketPackReadBytesMax) continue;
    const isFull = total + liveBytes > bucketPackBytesMax || read + bytes > bucketPackReadBytesMax;
    if (isFull || some.length === bucketPackObjectsCountMax) {
      if (some.length > 0) yield some;
      some = [];
      [total, read] = [0, 0];
    }
    some.push(candidate);
    [total, read] = [total + liveBytes, read + bytes];
  }
  if (some.length > 0) yield some;
}

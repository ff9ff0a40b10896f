// Deletes dead objects once no node can still be reading them. Each heartbeat carries the node's read watermark, the
// oldest revision it may read; an object is deleted when all watermarks have reached the revision at which it died.
// Objects replaced by a pack are listed in the metadata until then. Others are tracked in memory only; after a crash,
// orphan collection finds them.
//
// A backup of the metadata is a reader without a watermark. For its sake, the objects can be kept for a further time.

import { agreedTime, type Clock } from '../../../base/clock.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { metadataLimits } from '../../../base/limits/metadata.js';
import { type Random, uniqueName } from '../../../base/random.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { compareKeys, keyText, prefixRange, textKey } from '../../../meta/keys.js';
import type { KeyRange, KeyValue, KvStore, RangePage } from '../../../meta/kv.js';
import { keptKey, nameAfter, replacedPrefix } from '../format/commit-log-rows.js';
import { type LargeObject, largeObjectBytes } from '../format/large-object.js';
import { sessionOf } from '../format/log-names.js';
import type { CommitLog } from '../log/commit-log.js';
import type { GenerationFence } from '../log/generation-fence.js';
import { readWatermark } from '../log/heartbeat.js';

export interface DeadObjectsDeps {
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'delete'>;
  readonly commitLog: Pick<CommitLog, 'maintains' | 'isCoordinator'>;
  readonly fence: Pick<GenerationFence, 'confirmDeletion' | 'isTrusted'>;
  readonly keepSeconds: number;
  readonly clock: Pick<Clock, 'now' | 'agreed' | 'monotonic'>;
  readonly random: Random;
}

/** The kept bytes are summed at most this often, and so rarely that it takes at most this share of the time. */
const keptSumMilliseconds = 10_000;
const keptSumTimeShare = 1 / 200;

interface Discarded {
  readonly names: readonly string[];
  /** The revision from which no row points to them. */
  readonly revision: number;
}

/** The value of a row below `replacedPrefix`. */
export function encodeReplaced(names: readonly string[]): Uint8Array {
  return textKey(names.join('\n'));
}

export function decodeReplaced({ value }: Pick<KeyValue, 'value'>): string[] {
  return new TextDecoder().decode(value).split('\n');
}

export class DeadObjects {
  #discarded: Discarded[] = [];
  #replacedCount = 0;
  /** The sizes of dead objects that are not yet kept, as far as this process knows them. */
  readonly #sizes = new Map<string, number>();
  #kept = { bytes: 0, dueAt: Number.NEGATIVE_INFINITY };

  constructor(private readonly deps: DeadObjectsDeps) {}

  /** The objects that wait for deletion. Those that packs have replaced are counted as of the last `clean`. */
  get pendingCount(): number {
    return this.#discarded.reduce((sum, { names }) => sum + names.length, this.#replacedCount);
  }

  /** The blob data that all servers keep for `keepSeconds`, as of a recent `clean`. */
  get keptBytes(): number {
    return this.#kept.bytes;
  }

  /** For `keptBytes`. Call it for an object that is about to die. */
  recordSize(name: string, bytes: number): void {
    if (this.deps.keepSeconds === 0) return;
    // Another server may have taken the oldest over.
    if (this.#sizes.size >= bucketLimits.bucketGarbageCountMax) this.#sizes.delete(this.#sizes.keys().next().value!);
    this.#sizes.set(name, bytes);
  }

  addLarge(objects: readonly LargeObject[], revision: number): void {
    for (const object of objects) this.recordSize(object.name, largeObjectBytes(object));
    this.add(
      objects.map(({ name }) => name),
      revision,
    );
  }

  add(names: readonly string[], revision: number): void {
    if (names.length > 0 && this.#discarded.length < bucketLimits.bucketGarbageCountMax) {
      this.#discarded.push({ names, revision });
    }
  }

  /** Whether every object is deleted that was discarded here, or replaced on any node, up to this revision. */
  async isCleanUpTo(revision: number): Promise<boolean> {
    const { items, more } = await this.deps.kv.range(prefixRange(textKey(replacedPrefix)), { keysOnly: true });
    // A row of kept objects is newer than their death.
    if (more || items.some(({ key }) => compareKeys(key, keptKey(0)) >= 0)) return false;
    return [...items, ...this.#discarded].every((each) => each.revision > revision);
  }

  /**
   * Deletes the objects below all read watermarks, or begins to keep them, and deletes those that were kept long enough.
   * `ofAll` includes the objects that other nodes maintain, and keeps none.
   */
  async clean({ ofAll = false } = {}): Promise<void> {
    const { commitLog, keepSeconds, clock } = this.deps;
    await this.#cleanDead(ofAll, !ofAll && keepSeconds > 0);
    if (keepSeconds > 0 && clock.monotonic() >= this.#kept.dueAt) await this.#sumKept();
    if (!ofAll && !commitLog.isCoordinator) return;
    const end = ofAll
      ? prefixRange(textKey(replacedPrefix)).end!
      : keptKey(Math.floor(agreedTime(clock).earliest), '~');
    do {
      const expired = await this.#readRows({ start: keptKey(0), end });
      if (expired.length === 0 || !(await this.#delete(expired.flatMap(decodeReplaced)))) return;
      await this.#removeRows(expired);
    } while (ofAll);
  }

  async #cleanDead(ofAll: boolean, keeps: boolean): Promise<void> {
    const { kv, commitLog } = this.deps;
    const rows = await this.#readRows({ start: textKey(replacedPrefix), end: keptKey(0) });
    const replaced = rows.filter(({ key }) => ofAll || commitLog.maintains(sessionOf(nameAfter(replacedPrefix, key))));
    this.#replacedCount = replaced.flatMap(decodeReplaced).length;
    if (replaced.length + this.#discarded.length === 0) return;
    const oldest = await readWatermark(kv);
    const isFree = ({ revision }: { readonly revision: number }) => revision <= oldest;
    const free = new Set(this.#discarded.filter(isFree));
    const freeRows = replaced.filter(isFree);
    const names = [...[...free].flatMap((each) => each.names), ...freeRows.flatMap(decodeReplaced)];
    if (names.length === 0 || !(await (keeps ? this.#keep(names) : this.#delete(names)))) return;
    this.#discarded = this.#discarded.filter((each) => !free.has(each));
    this.#replacedCount = replaced.filter((row) => !isFree(row)).flatMap(decodeReplaced).length;
    await this.#removeRows(freeRows);
  }

  /** Like `#keep`, returns false if the metadata may not be the bucket's. */
  async #delete(names: readonly string[]): Promise<boolean> {
    if (!(await this.deps.fence.confirmDeletion())) return false;
    await this.deps.objects.delete(names);
    return true;
  }

  /** The rows have the deadline, so that a process without the setting does not delete the objects early. */
  async #keep(names: readonly string[]): Promise<boolean> {
    const { kv, fence, keepSeconds, clock, random } = this.deps;
    if (!fence.isTrusted) return false;
    const until = Math.ceil(agreedTime(clock).now) + 1000 * keepSeconds;
    for (let at = 0; at < names.length; at += bucketLimits.objectDeleteBatchCountMax) {
      const batch = names.slice(at, at + bucketLimits.objectDeleteBatchCountMax);
      const bytes = batch.reduce((sum, name) => sum + (this.#sizes.get(name) ?? 0), 0);
      const key = keptKey(until, `-${uniqueName(random).slice(0, 16)}+${bytes}`);
      await kv.txn({ success: [{ kind: 'put', key, value: encodeReplaced(batch) }] });
      for (const name of batch) this.#sizes.delete(name);
    }
    return true;
  }

  async #sumKept(): Promise<void> {
    const { kv, clock } = this.deps;
    const [began, range] = [clock.monotonic(), { start: keptKey(0), end: prefixRange(textKey(replacedPrefix)).end! }];
    let bytes = 0;
    for (let page: RangePage | undefined; page?.more !== false;) {
      page = await kv.range(range, { keysOnly: true, after: page?.items.at(-1)?.key });
      for (const { key } of page.items) bytes += Number(keyText(key).split('+')[1] ?? 0);
    }
    const now = clock.monotonic();
    this.#kept = { bytes, dueAt: now + Math.max(keptSumMilliseconds, (now - began) / keptSumTimeShare) };
  }

  async #readRows(range: KeyRange): Promise<readonly KeyValue[]> {
    return (await this.deps.kv.range(range, { limit: metadataLimits.kvOperationsCountMax })).items;
  }

  async #removeRows(rows: readonly KeyValue[]): Promise<void> {
    if (rows.length === 0) return;
    await this.deps.kv.txn({ success: rows.map(({ key }) => ({ kind: 'delete', range: { start: key } }) as const) });
  }
}

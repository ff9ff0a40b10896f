// Deletes dead objects once no node can still be reading them. Each heartbeat carries the node's read watermark, the
// oldest revision it may read; an object is deleted when all watermarks have reached the revision at which it died.
// Objects replaced by a pack are listed in the metadata until then. Others are tracked in memory only; after a crash,
// orphan collection finds them.

import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import type { KeyValue, KvStore } from '../../../meta/kv.js';
import { nameAfter, replacedPrefix } from '../format/commit-log-rows.js';
import { sessionOf } from '../format/log-names.js';
import type { CommitLog } from '../log/commit-log.js';
import type { GenerationFence } from '../log/generation-fence.js';
import { readWatermark } from '../log/heartbeat.js';

export interface DeadObjectsDeps {
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'delete'>;
  readonly commitLog: Pick<CommitLog, 'maintains'>;
  readonly fence: Pick<GenerationFence, 'confirmDeletion'>;
}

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

  constructor(private readonly deps: DeadObjectsDeps) {}

  /** The objects that wait for deletion. Those that packs have replaced are counted as of the last `clean`. */
  get pendingCount(): number {
    return this.#discarded.reduce((sum, { names }) => sum + names.length, this.#replacedCount);
  }

  add(names: readonly string[], revision: number): void {
    if (names.length > 0 && this.#discarded.length < limits.bucketGarbageCountMax) {
      this.#discarded.push({ names, revision });
    }
  }

  /** Whether every object is deleted that was discarded here, or replaced on any node, up to this revision. */
  async isCleanUpTo(revision: number): Promise<boolean> {
    const { items, more } = await this.deps.kv.range(prefixRange(textKey(replacedPrefix)), { keysOnly: true });
    return !more && [...items, ...this.#discarded].every((each) => each.revision > revision);
  }

  /** Deletes the objects below all read watermarks. `ofAll` includes those that other nodes maintain. */
  async clean({ ofAll = false } = {}): Promise<void> {
    const { kv, objects, commitLog, fence } = this.deps;
    const page = await kv.range(prefixRange(textKey(replacedPrefix)), { limit: limits.kvOperationsCountMax });
    const replaced = page.items.filter(
      ({ key }) => ofAll || commitLog.maintains(sessionOf(nameAfter(replacedPrefix, key))),
    );
    this.#replacedCount = replaced.flatMap(decodeReplaced).length;
    if (replaced.length + this.#discarded.length === 0) return;
    const oldest = await readWatermark(kv);
    const isFree = ({ revision }: { readonly revision: number }) => revision <= oldest;
    const free = this.#discarded.filter(isFree);
    const freeRows = replaced.filter(isFree);
    const names = [...free.flatMap((each) => each.names), ...freeRows.flatMap(decodeReplaced)];
    if (names.length === 0 || !(await fence.confirmDeletion())) return;
    await objects.delete(names);
    this.#discarded = this.#discarded.filter((each) => !free.includes(each));
    this.#replacedCount = replaced.filter((row) => !isFree(row)).flatMap(decodeReplaced).length;
    if (freeRows.length > 0) {
      await kv.txn({ success: freeRows.map(({ key }) => ({ kind: 'delete', range: { start: key } }) as const) });
    }
  }
}

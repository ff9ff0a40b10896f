// Objects that are needed no more. They are deleted when no node may still read what was named before: every node says with its
// heartbeat how far back it reads. What a pack has taken the place of is noted in the metadata until then. Other objects are forgotten
// when a process ends, and found among the leftovers of its session.

import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import type { KeyValue, KvStore } from '../../../meta/kv.js';
import { beatPrefix, decodeNumber, nameAfter, replacedPrefix } from '../format/commit-log-rows.js';
import { sessionOf } from '../format/log-names.js';
import type { SharedOrder } from '../log/commit-log.js';
import type { GenerationFence } from '../log/generation-fence.js';

export interface GarbageDeps {
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'delete'>;
  readonly order: Pick<SharedOrder, 'looksAfter'>;
  readonly fence: Pick<GenerationFence, 'confirmDeletion'>;
}

interface Discarded {
  readonly names: readonly string[];
  /** From this revision on nobody finds them any more. */
  readonly revision: number;
}

/** The value of a row below `replacedPrefix`. */
export function encodeReplaced(names: readonly string[]): Uint8Array {
  return textKey(names.join('\n'));
}

export function decodeReplaced({ value }: Pick<KeyValue, 'value'>): string[] {
  return new TextDecoder().decode(value).split('\n');
}

export class Garbage {
  readonly #deps: GarbageDeps;
  #discarded: Discarded[] = [];

  constructor(deps: GarbageDeps) {
    this.#deps = deps;
  }

  add(names: readonly string[], revision: number): void {
    if (names.length > 0 && this.#discarded.length < limits.bucketGarbageCountMax) {
      this.#discarded.push({ names, revision });
    }
  }

  /** Whether all is deleted that was discarded here, or replaced on any node, up to this revision. */
  async isCleanUpTo(revision: number): Promise<boolean> {
    const { items, more } = await this.#deps.kv.range(prefixRange(textKey(replacedPrefix)), { keysOnly: true });
    return !more && [...items, ...this.#discarded].every((each) => each.revision > revision);
  }

  /** Deletes what nobody reads any more. `ofAll`: also what other nodes look after. */
  async clean({ ofAll = false } = {}): Promise<void> {
    const { kv, objects, order, fence } = this.#deps;
    const page = await kv.range(prefixRange(textKey(replacedPrefix)), { limit: limits.kvOperationsCountMax });
    const replaced = page.items.filter(
      ({ key }) => ofAll || order.looksAfter(sessionOf(nameAfter(replacedPrefix, key))),
    );
    if (replaced.length + this.#discarded.length === 0) return;
    const { items } = await kv.range(prefixRange(textKey(beatPrefix)));
    // A session that began later has never known older objects.
    const read = items.map(({ value, createRevision }) => Math.max(decodeNumber(value), createRevision));
    const oldest = Math.min(...read);
    const isFree = ({ revision }: { readonly revision: number }) => revision <= oldest;
    const free = this.#discarded.filter(isFree);
    const freeRows = replaced.filter(isFree);
    const names = [...free.flatMap((each) => each.names), ...freeRows.flatMap(decodeReplaced)];
    if (names.length === 0 || !(await fence.confirmDeletion())) return;
    await objects.delete(names);
    this.#discarded = this.#discarded.filter((each) => !free.includes(each));
    if (freeRows.length > 0) {
      await kv.txn({ success: freeRows.map(({ key }) => ({ kind: 'delete', range: { start: key } }) as const) });
    }
  }
}

// Pins: named GC roots that protect blobs, trees and files from deletion until the pin is removed.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { rowCost, type Within, type WriteRules } from '../../base/names/namespace.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { nextKey, prefixRange } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { type ListedRows, readRows, withinRanges } from '../../meta/within-ranges.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import { checkName } from '../tree/tree-reference.js';
import { pinReferrer } from './pin-roots.js';
import { decodePin, encodePin, type Pin, pinKeys } from './pin-rows.js';

export interface PinsDeps {
  readonly store: BlobStore;
  readonly retention: Retention;
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly rules: WriteRules;
}

export interface ListPinsOptions extends Within {
  /** Only pins of this name. */
  readonly name?: string | undefined;
  /** Only pins that come after this one. */
  readonly after?: Pick<Pin, 'name' | 'blob'> | undefined;
  readonly limit: number;
}

export class Pins {
  constructor(private readonly deps: PinsDeps) {}

  /** Adds a pin durably. Idempotent. `checkBlobs` must throw unless every blob that the pin references is present. */
  async add(added: Omit<Pin, 'addedAt'>, checkBlobs: () => Promise<void>): Promise<Pin> {
    checkName('pin', added.name);
    const { kv, clock, retention, rules } = this.deps;
    const key = pinKeys.pin(added.name, added.blob);
    return retention.commitRoot(checkBlobs, async (writer) => {
      const found = await kv.get(key);
      if (found !== undefined) return decodePin(found.value);
      const pin = { ...added, addedAt: clock.now() };
      await rules.charge(pin.name, rowCost(pin.bytes ?? 0), () =>
        writer.txn({ success: [{ kind: 'put', key, value: encodePin(pin) }] }),
      );
      return pin;
    });
  }

  /** Sorted by the bytes of the name, then by digest. */
  async list({ name, after, limit, within }: ListPinsOptions): Promise<Pin[]> {
    const from = after && pinKeys.pin(after.name, after.blob);
    const items = await readRows(this.#rows(within), this.#rangeOf(name), { after: from, limit });
    return items.map(({ value }) => decodePin(value));
  }

  async count(name: string | undefined, { within }: Within = {}): Promise<number> {
    return this.#rows(within).count(this.#rangeOf(name));
  }

  #rows(within: Within['within']): ListedRows {
    return withinRanges(this.deps.kv, within?.flatMap(pinKeys.within));
  }

  /** Removes a pin, or all pins of the name. Throws `not_found` if there is none. */
  async remove(name: string, blob?: BlobHash): Promise<void> {
    checkName('pin', name);
    const { kv } = this.deps;
    if (blob !== undefined) {
      const item = await kv.get(pinKeys.pin(name, blob));
      if (item === undefined) {
        throw new CairnError('not_found', `${formatHash(blob)} is not pinned as ${JSON.stringify(name)}`);
      }
      return this.#remove([item]);
    }
    let page = await kv.range(this.#rangeOf(name));
    if (page.items.length === 0) throw noPin(name);
    for (; page.items.length > 0; page = await kv.range(this.#rangeOf(name))) await this.#remove(page.items);
  }

  async #remove(items: readonly KeyValue[]): Promise<void> {
    const { kv, retention, store, rules } = this.deps;
    const range = { start: items[0]!.key, end: nextKey(items.at(-1)!.key) };
    await kv.txn({ success: [{ kind: 'delete', range }] });
    for (const pin of items.map(({ value }) => decodePin(value))) {
      rules.onFreed?.(pin.name, rowCost(pin.bytes ?? 0));
      retention.release(pinReferrer(store, pin));
    }
  }

  #rangeOf(name: string | undefined) {
    // As a key, such a name would select the pins of the name with `/` in its place.
    if (name?.includes('@')) throw noPin(name);
    return prefixRange(name === undefined ? pinKeys.all() : pinKeys.named(name));
  }
}

export function noPin(name: string): CairnError {
  return new CairnError('not_found', `pin ${JSON.stringify(name)} not found`);
}

// A read-only key-value view of the metadata pages of a snapshot.

import { concatBytes } from '../base/bytes.js';
import { type Digest, formatHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { compareKeys, spanOf } from '../meta/keys.js';
import type { KeyRange, KeyValue, KvStore, RangeOptions, RangePage } from '../meta/kv.js';
import { decodePage, type MetadataRow } from './metadata-pages.js';

/** The keys of the intact rows around lost ones; undefined at either end of all rows. */
export interface LostRows {
  readonly after: Uint8Array | undefined;
  readonly before: Uint8Array | undefined;
}

export class SnapshotRows implements Pick<KvStore, 'get' | 'range'> {
  /** Caches the last page read, since adjacent rows are usually read in sequence. */
  #latest: { readonly index: number; readonly rows: readonly MetadataRow[] } | undefined;

  /** By the index of a page. */
  readonly #lost = new Map<number, LostRows>();

  /**
   * `pages` must be sorted by key, and undefined stands for unknown ones. A read that reaches a lost page throws
   * `corrupt`, unless `onLost` takes the loss: the page then counts as empty.
   */
  constructor(
    private readonly store: Pick<BlobStore, 'open'>,
    private readonly pages: readonly (Digest | undefined)[],
    private readonly onLost?: (rows: LostRows) => void,
  ) {}

  /** Whether one of the lost pages that reads have reached may have had a row in the range. */
  mayLack(range: KeyRange): boolean {
    const { start, end } = spanOf(range, undefined);
    return [...this.#lost.values()].some(
      ({ after, before }) =>
        !(after && end && compareKeys(after, end) >= 0) && !(before && compareKeys(before, start) <= 0),
    );
  }

  async get(key: Uint8Array): Promise<KeyValue | undefined> {
    return (await this.range({ start: key }, { limit: 1 })).items[0];
  }

  /** Like `KvStore.range`, but without reads at earlier revisions. */
  async range(
    range: KeyRange,
    { after, limit = metadataLimits.kvPageCountMax }: RangeOptions = {},
  ): Promise<RangePage> {
    const { start, end } = spanOf(range, after);
    const items: KeyValue[] = [];
    let bytes = 0;
    for (let index = await this.#pageWith(start); index < this.pages.length; index++) {
      for (const { key, value } of await this.#read(index)) {
        if (compareKeys(key, start) < 0) continue;
        if (end !== undefined && compareKeys(key, end) >= 0) return { items, more: false, revision: 1 };
        if (items.length === limit || bytes >= metadataLimits.kvPageBytesMax) return { items, more: true, revision: 1 };
        items.push({ key, value, createRevision: 1, revision: 1, version: 1 });
        bytes += key.length + value.length;
      }
    }
    return { items, more: false, revision: 1 };
  }

  /** Returns the page for the row's key, with that row in place of the stored one. Changes nothing. */
  async pageReplacing(row: MetadataRow): Promise<{ index: number; rows: MetadataRow[] }> {
    const index = await this.#pageWith(row.key);
    return { index, rows: (await this.#read(index)).map((old) => (compareKeys(old.key, row.key) === 0 ? row : old)) };
  }

  /** Binary search for the last page whose first key is at most `key`. */
  async #pageWith(key: Uint8Array): Promise<number> {
    let [from, to] = [0, this.pages.length];
    while (to - from > 1) {
      const middle = (from + to) >> 1;
      const found = await this.#nextIntact(middle, 1);
      if (found !== undefined && found.index < to && compareKeys(found.rows[0]!.key, key) <= 0) from = found.index;
      else to = middle;
    }
    return from;
  }

  async #read(index: number): Promise<readonly MetadataRow[]> {
    const rows = await this.#readIfIntact(index);
    if (rows !== undefined || this.#lost.has(index)) return rows ?? [];
    const after = (await this.#nextIntact(index - 1, -1))?.rows.at(-1)?.key;
    const before = (await this.#nextIntact(index + 1, 1))?.rows[0]?.key;
    this.#lost.set(index, { after, before });
    this.onLost?.({ after, before });
    return [];
  }

  async #nextIntact(from: number, step: 1 | -1) {
    for (let index = from; index >= 0 && index < this.pages.length; index += step) {
      const rows = await this.#readIfIntact(index);
      if (rows !== undefined) return { index, rows };
    }
    return undefined;
  }

  async #readIfIntact(index: number): Promise<readonly MetadataRow[] | undefined> {
    if (this.#latest?.index === index) return this.#latest.rows;
    try {
      return await this.#load(index);
    } catch (error) {
      if (this.onLost === undefined || errorCode(error) !== 'corrupt') throw error;
      return undefined;
    }
  }

  async #load(index: number): Promise<readonly MetadataRow[]> {
    const hash = this.pages[index]?.hash;
    if (hash === undefined) throw new CairnError('corrupt', 'a list of metadata pages is missing');
    const handle = await this.store.open(hash);
    if (handle === undefined) throw new CairnError('corrupt', `metadata page ${formatHash(hash)} is missing`);
    try {
      const rows = decodePage(concatBytes(await Array.fromAsync(blobPieces(handle))));
      this.#latest = { index, rows };
      return rows;
    } finally {
      await handle.close();
    }
  }
}

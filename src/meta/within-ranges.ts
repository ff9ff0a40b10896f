// A view of the metadata that has only the keys in some ranges. A listing that reads through it pages and counts as if
// the other keys did not exist, and costs no more for their number.

import { metadataLimits } from '../base/limits/metadata.js';
import { compareKeys, nextKey, prefixRange } from './keys.js';
import type { KeyRange, KeyValue, KvStore, PageOptions } from './kv.js';

export type ListedRows = Pick<KvStore, 'range' | 'count'>;

/** The keys of the names that a namespace covers. `keyOf` must append the name to a prefix. */
export function namespaceRanges(keyOf: (name: string) => Uint8Array, namespace: string): KeyRange[] {
  return [{ start: keyOf(namespace), end: nextKey(keyOf(namespace)) }, prefixRange(keyOf(`${namespace}/`))];
}

/** All ranges, also those of later calls, must have an end. `visible` must not overlap; undefined stands for all keys. */
export function withinRanges(kv: ListedRows, visible: readonly KeyRange[] | undefined): ListedRows {
  if (visible === undefined) return kv;
  const sorted = [...visible].sort((a, b) => compareKeys(a.start, b.start));
  const overlapsOf = ({ start, end }: KeyRange) =>
    sorted
      .map((range) => ({
        start: compareKeys(range.start, start) > 0 ? range.start : start,
        end: compareKeys(range.end!, end!) < 0 ? range.end! : end!,
      }))
      .filter((range) => compareKeys(range.start, range.end) < 0);
  return {
    async range(range, { after, limit = metadataLimits.kvPageCountMax, ...options } = {}) {
      const start = after !== undefined && compareKeys(after, range.start) >= 0 ? nextKey(after) : range.start;
      const items: KeyValue[] = [];
      let revision = 0;
      for (const overlap of overlapsOf({ start, end: range.end })) {
        const left = limit - items.length;
        const page = await kv.range(overlap, { ...options, limit: Math.max(1, left) });
        revision = page.revision;
        items.push(...page.items.slice(0, left));
        if (page.more || page.items.length > left) return { items, more: true, revision };
      }
      return { items, more: false, revision };
    },
    async count(range, options) {
      const counts = await Promise.all(overlapsOf(range).map((overlap) => kv.count(overlap, options)));
      return counts.reduce((sum, count) => sum + count, 0);
    },
  };
}

/**
 * Reads the first `limit` rows of a range, by default all, in as many pages as their size takes. It returns fewer rows
 * only if the range has no more.
 */
export async function readRows(
  kv: Pick<KvStore, 'range'>,
  range: KeyRange,
  { after, limit = Number.POSITIVE_INFINITY }: Pick<PageOptions, 'after' | 'limit'> = {},
): Promise<KeyValue[]> {
  const rows: KeyValue[] = [];
  for (let more = true; more && rows.length < limit;) {
    const page = await kv.range(range, {
      after: rows.at(-1)?.key ?? after,
      limit: Math.min(limit - rows.length, metadataLimits.kvPageCountMax),
    });
    rows.push(...page.items);
    more = page.more;
  }
  return rows;
}

/** Yields the rows of the ranges, page by page. */
export async function* rowsIn(kv: Pick<KvStore, 'range'>, ...ranges: readonly KeyRange[]): AsyncGenerator<KeyValue> {
  for (const range of ranges) {
    for (let after: Uint8Array | undefined, more = true; more;) {
      const page = await kv.range(range, { after });
      yield* page.items;
      after = page.items.at(-1)?.key;
      more = page.more;
    }
  }
}

// Iterates over all metadata rows, page by page.

import { everyKey } from './keys.js';
import type { KeyValue, KvStore } from './kv.js';

/** Yields in key order from one consistent revision: `atRevision`, or the current one at the first read. */
export async function* allRows(kv: Pick<KvStore, 'range'>, atRevision?: number): AsyncGenerator<KeyValue, undefined> {
  let after: Uint8Array | undefined;
  let revision = atRevision;
  for (let more = true; more;) {
    const page = await kv.range(everyKey, { after, revision });
    yield* page.items;
    after = page.items.at(-1)?.key ?? after;
    ({ more, revision } = page);
  }
  return undefined;
}

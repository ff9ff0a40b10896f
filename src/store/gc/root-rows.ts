// Reads the rows of the metadata that are roots.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { limits } from '../../base/limits.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';

export interface RootRowsOptions {
  /** Without it, each page is as it is when it is read. */
  readonly revision?: number | undefined;
  /** Awaited after each step. By default, others get a turn of the event loop. */
  readonly rest?: (() => Promise<void>) | undefined;
}

/** Yields steps of at most `rootsPerTurnCountMax` rows, so few that their blobs can be read at the same time. */
export async function* rootRows(
  kv: Pick<KvStore, 'range'>,
  prefix: string,
  { revision, rest = nextTurn }: RootRowsOptions = {},
): AsyncGenerator<readonly KeyValue[]> {
  let after: Uint8Array | undefined;
  for (let more = true; more; ) {
    const page = await kv.range(prefixRange(textKey(prefix)), { after, revision });
    for (let at = 0; at < page.items.length; at += limits.rootsPerTurnCountMax) {
      yield page.items.slice(at, at + limits.rootsPerTurnCountMax);
      await rest();
    }
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

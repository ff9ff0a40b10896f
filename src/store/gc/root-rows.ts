// Pages through the GC roots in the metadata.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileLimits } from '../../base/limits/file.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';

export interface RootRowsOptions {
  /** The snapshot to read. By default each page is read at the latest revision. */
  readonly revision?: number | undefined;
  /** Leaves the values empty, and yields whole pages. */
  readonly keysOnly?: boolean | undefined;
  /** Awaited after each batch. The default yields to the event loop. */
  readonly pause?: (() => Promise<void>) | undefined;
}

/** Yields batches of at most `rootsPerTurnCountMax` rows, small enough that their blobs can be read concurrently. */
export async function* rootRows(
  kv: Pick<KvStore, 'range'>,
  prefix: string,
  { revision, keysOnly, pause = nextTurn }: RootRowsOptions = {},
): AsyncGenerator<readonly KeyValue[]> {
  const step = keysOnly ? metadataLimits.kvPageCountMax : fileLimits.rootsPerTurnCountMax;
  let after: Uint8Array | undefined;
  for (let more = true; more;) {
    const page = await kv.range(prefixRange(textKey(prefix)), { after, revision, keysOnly });
    for (let at = 0; at < page.items.length; at += step) {
      yield page.items.slice(at, at + step);
      await pause();
    }
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

// Reads the current revision of the metadata.

import { textKey } from './keys.js';
import type { KvStore } from './kv.js';

const anyKey = textKey('a');

/** Returns the latest revision, by a linearizable read. */
export async function currentRevision(kv: Pick<KvStore, 'range'>): Promise<number> {
  // An empty range costs next to nothing to read.
  return (await kv.range({ start: anyKey }, { after: anyKey })).revision;
}

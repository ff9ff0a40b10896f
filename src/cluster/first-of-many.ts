// What changes in the metadata of a machine that was a cluster of its own when it becomes the first node of a larger one.

import { absent, prefixRange, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { stewardKey } from './coordinator-election.js';
import { nodesPrefix } from './node-rows.js';
import { encodeSettings, newClusterSettings, settingsKey } from './settings.js';

/** May be called again. */
export async function becomeFirstOfMany(kv: KvStore): Promise<void> {
  // The machine may get another name, and would then seem to be a node that is gone, and is waited for. It registers itself when it
  // starts.
  const forget = [prefixRange(textKey(nodesPrefix)), { start: textKey(stewardKey) }].map(
    (range) => ({ kind: 'delete', range }) as const,
  );
  const key = textKey(settingsKey);
  await kv.txn({
    compares: [absent(key)],
    // From now on there is somewhere to keep copies.
    success: [...forget, { kind: 'put', key, value: encodeSettings(newClusterSettings) }],
    failure: forget,
  });
}

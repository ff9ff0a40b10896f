// The cluster id. The first node that needs it stores a random one in the metadata, with the default settings.

import { type Random, uniqueName } from '../base/random.js';
import { absent, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { encodeSettings, newClusterSettings, settingsKey } from './settings.js';

export const clusterIdKey = 'cluster/id';
const key = textKey(clusterIdKey);

/** Returns the id, creating it if necessary. It never changes, and is the same on all nodes. */
export async function ensureClusterId(kv: KvStore, random: Random): Promise<string> {
  const known = await kv.get(key);
  if (known !== undefined) return new TextDecoder().decode(known.value);
  const value = textKey(`cairn-${uniqueName(random).slice(0, 12)}`);
  const { succeeded } = await kv.txn({
    compares: [absent(key)],
    success: [
      { kind: 'put', key, value },
      { kind: 'put', key: textKey(settingsKey), value: encodeSettings(newClusterSettings) },
    ],
  });
  return succeeded ? new TextDecoder().decode(value) : ensureClusterId(kv, random);
}

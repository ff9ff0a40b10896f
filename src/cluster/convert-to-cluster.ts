// Converts the metadata of a standalone server into that of the first node of a cluster.

import { absent, prefixRange, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { coordinatorKey } from './coordinator-election.js';
import { nodesPrefix } from './node-rows.js';
import { encodeSettings, newClusterSettings, settingsKey } from './settings.js';

/** Idempotent. */
export async function convertToCluster(kv: KvStore): Promise<void> {
  // The server may join under a new node id, and the cluster would then wait for the old one as for an offline node.
  // The server registers again when it starts.
  const forget = [prefixRange(textKey(nodesPrefix)), { start: textKey(coordinatorKey) }].map(
    (range) => ({ kind: 'delete', range }) as const,
  );
  const key = textKey(settingsKey);
  await kv.txn({
    compares: [absent(key)],
    // Enables replication, now that there will be other nodes.
    success: [...forget, { kind: 'put', key, value: encodeSettings(newClusterSettings) }],
    failure: forget,
  });
}

// Detects clusters whose etcd key prefixes are nested, such as `cairn/` and `cairn/staging/`. The outer cluster would
// treat the keys of the inner one as its own, and an import would delete them. A cluster is recognised by the key that
// holds its id.

import { CairnError } from '../base/errors.js';
import { everyKey, keyText, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { clusterIdKey } from './cluster-id.js';

export async function hasClusterAt(kv: Pick<KvStore, 'get'>, prefix: string): Promise<boolean> {
  const row = await kv.get(textKey(prefix + clusterIdKey));
  // A file or a pin may have a name that ends like the key.
  return row !== undefined && /^cairn-[0-9a-f]{12}$/.test(keyText(row.value));
}

/** Fails with `failed_precondition` if another cluster is nested in this etcd prefix. Scans all keys. */
export async function refuseInnerCluster(kv: Pick<KvStore, 'get' | 'range'>): Promise<void> {
  let after: Uint8Array | undefined;
  for (let more = true; more;) {
    const page = await kv.range(everyKey, { after, keysOnly: true });
    for (const key of page.items.map((item) => keyText(item.key))) {
      const rest = key.endsWith(clusterIdKey) ? key.slice(0, -clusterIdKey.length) : '';
      if (rest === '' || !(await hasClusterAt(kv, rest))) continue;
      throw new CairnError(
        'failed_precondition',
        `another cluster stores its keys in etcd inside this cluster's prefix, under ${JSON.stringify(rest)}: ` +
          'give each cluster an --etcd-prefix that does not begin with that of the other',
      );
    }
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

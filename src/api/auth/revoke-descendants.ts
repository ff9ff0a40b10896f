// Revokes tokens whose parent login or token is gone. It deletes their records.
// Each link is deleted after its descendants, so the operation is idempotent, survives
// interruption, and can run on several servers concurrently.

import { metadataLimits } from '../../base/limits/metadata.js';
import { prefixRange } from '../../meta/keys.js';
import type { KeyRange, KvStore } from '../../meta/kv.js';
import { type Credential, childrenPrefix, credentialKey, isShortToken, linkOfKey } from './account-records.js';

export interface DescendantsDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  /** Called with the account of each token that may have been revoked. */
  readonly onChange: (name: string) => void;
}

/** `of` limits the search to the children of one credential, or of one account's credentials. */
export function revokeDescendants(deps: DescendantsDeps, of?: Credential | string): Promise<void> {
  return revokeOrphans(deps, prefixRange(childrenPrefix(of)));
}

async function revokeOrphans(deps: DescendantsDeps, links: KeyRange): Promise<void> {
  const { kv, onChange } = deps;
  const remove = (keys: readonly Uint8Array[]) =>
    kv.txn({ success: keys.map((start) => ({ kind: 'delete', range: { start } })) });
  for (let after: Uint8Array | undefined, more = true; more;) {
    const page = await kv.range(links, { after, limit: metadataLimits.kvOperationsCountMax });
    for (const { parent, children, keys } of batchesOf(page.items)) {
      if ((await kv.get(credentialKey(parent))) !== undefined) continue;
      // Creating a token requires its parent's record, so a child cannot gain children after this delete.
      await remove(children.map(credentialKey)).finally(() => onChange(children[0]!.name));
      // The parent of a short token is never short, so this range excludes the batch's own links.
      await revokeOrphans(deps, {
        ...prefixRange(childrenPrefix(children.at(-1))),
        start: childrenPrefix(children[0]),
      });
      await remove(keys);
    }
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

/** Groups the short tokens of one parent and account. Any other token is a batch by itself. */
function batchesOf(links: readonly { readonly key: Uint8Array }[]) {
  const batches = new Map<string, { parent: Credential; children: Credential[]; keys: Uint8Array[] }>();
  for (const { key } of links) {
    const { parent, child } = linkOfKey(key);
    const group = JSON.stringify([parent, child.name, isShortToken(child) || child.id]);
    const batch = batches.getOrInsert(group, { parent, children: [], keys: [] });
    batch.children.push(child);
    batch.keys.push(key);
  }
  return batches.values();
}

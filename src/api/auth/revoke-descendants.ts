// Revokes tokens whose parent login or token is gone. It deletes their records, so that older releases, which ignore
// parents, reject them too. Each link is deleted after its descendants, so the operation is idempotent, survives
// interruption, and can run on several servers concurrently.

import { metadataLimits } from '../../base/limits/metadata.js';
import { prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { type Credential, childrenPrefix, credentialKey, linkOfKey } from './account-records.js';

export interface DescendantsDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  /** Called with the account of each token that may have been revoked. */
  readonly onChange: (name: string) => void;
}

/** `of` limits the search to the children of one credential, or of one account's credentials. */
export async function revokeDescendants(deps: DescendantsDeps, of?: Credential | string): Promise<void> {
  const { kv, onChange } = deps;
  const remove = (start: Uint8Array) => kv.txn({ success: [{ kind: 'delete', range: { start } }] });
  for (let after: Uint8Array | undefined, more = true; more; ) {
    const page = await kv.range(prefixRange(childrenPrefix(of)), { after, limit: metadataLimits.kvPageCountMax });
    for (const { key } of page.items) {
      const { parent, child } = linkOfKey(key);
      if ((await kv.get(credentialKey(parent))) !== undefined) continue;
      // Creating a token requires its parent's record, so the child cannot gain children after this delete.
      await remove(credentialKey(child)).finally(() => onChange(child.name));
      await revokeDescendants(deps, child);
      await remove(key);
    }
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

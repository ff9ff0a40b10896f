// Ends tokens whose parent, the login or token that they were created with, is gone. Their records are deleted, so servers of
// releases that know nothing of parents refuse them too. A link is deleted after all that descends from it, so a run that was
// interrupted can be repeated, and any number of servers may run at once.

import { limits } from '../../base/limits.js';
import { prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { type Credential, childrenPrefix, credentialKey, linkOfKey } from './account-records.js';

export interface DescendantsDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  /** Called with the account of each token that may have ended. */
  readonly onChange: (name: string) => void;
}

/** `of` limits the search to the children of one login or token, or of those of one account. */
export async function endDescendants(deps: DescendantsDeps, of?: Credential | string): Promise<void> {
  const { kv, onChange } = deps;
  const remove = (start: Uint8Array) => kv.txn({ success: [{ kind: 'delete', range: { start } }] });
  for (let after: Uint8Array | undefined, more = true; more; ) {
    const page = await kv.range(prefixRange(childrenPrefix(of)), { after, limit: limits.kvPageCountMax });
    for (const { key } of page.items) {
      const { parent, child } = linkOfKey(key);
      if ((await kv.get(credentialKey(parent))) !== undefined) continue;
      // A token can be created only while its parent has a record, so the child gets no children after this.
      await remove(credentialKey(child)).finally(() => onChange(child.name));
      await endDescendants(deps, child);
      await remove(key);
    }
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

// The mark, beside the blobs, that a store has accounts. The accounts themselves are in the metadata, and a server
// without any admits every caller. So without the mark, losing the metadata would expose the blobs.
//
// Only the mark's existence matters. Only an operator's decision, recorded in the metadata, removes it.

import { basename, dirname, join } from 'node:path';
import { nodeFileSystem as fs } from '../../lib/log/node-file-system.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { evidenceFiles, writeEvidence } from './evidence-files.js';

export interface AccountsMark {
  isSet(): Promise<boolean>;
  /** Idempotent, and durable when it resolves. */
  set(): Promise<void>;
  clear(): Promise<void>;
}

const name = 'has-accounts';
const removedKey = textKey('retain/accounts-removed');

/** The file and its copy are empty, so that they fit on a full disk. */
export function accountsMarkFile(directory: string): AccountsMark {
  const exists = async (path: string) => (await fs.list(dirname(path))).includes(basename(path));
  const paths = evidenceFiles(name).map((file) => join(directory, file));
  return {
    isSet: async () => (await Promise.all(paths.map(exists))).includes(true),
    set: () =>
      writeEvidence(directory, name, async (path) => {
        if (await exists(path)) return;
        await (await fs.create(path)).close();
        await fs.syncDirectory(dirname(path));
      }),
    clear: () => writeEvidence(directory, name, (path) => fs.remove(path).then(() => fs.syncDirectory(dirname(path)))),
  };
}

/** `untilCurrent` keeps a server that runs on a copy of the metadata from changing the original's mark. */
export function accountsMarkObject(
  objects: Pick<ObjectStore, 'get' | 'put' | 'delete'>,
  untilCurrent: () => Promise<void>,
): AccountsMark {
  const isSet = async () => (await objects.get(name)) !== undefined;
  return {
    isSet,
    async set() {
      // Some object stores do not keep empty objects.
      if (!(await isSet())) await untilCurrent().then(() => objects.put(name, [Buffer.from('\n')]));
    },
    clear: () => untilCurrent().then(() => objects.delete([name])),
  };
}

/** Records that an operator has removed the last account. The mark may be in a bucket, so the next start clears it. */
export async function recordAccountsRemoved(kv: Pick<KvStore, 'txn'>): Promise<void> {
  await kv.txn({ success: [{ kind: 'put', key: removedKey, value: new Uint8Array() }] });
}

/** At startup: whether the store had accounts that no operator has removed, although none exists. */
export async function areAccountsLost(mark: AccountsMark, kv: Pick<KvStore, 'get' | 'txn'>, exist: boolean) {
  if ((await kv.get(removedKey)) === undefined) return !exist && mark.isSet();
  if (!exist) await mark.clear();
  await kv.txn({ success: [{ kind: 'delete', range: { start: removedKey } }] });
  return false;
}

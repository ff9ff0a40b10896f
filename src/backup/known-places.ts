// The places to which a server has been backed up, in its metadata. A known place without a repository is usually a disk
// that is not mounted, where a new repository would leave the real one without backups.

import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import { CairnError } from '../base/errors.js';
import { textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';

/** `location` is a directory, or `s3://BUCKET/PREFIX`. */
export async function isKnownPlace(server: Pick<KvStore, 'get'>, location: string): Promise<boolean> {
  return (await server.get(keyOf(location))) !== undefined;
}

/** Does nothing if the server refuses writes, as on a full disk: its backup must still succeed. */
export async function rememberPlace(server: Pick<KvStore, 'txn'>, location: string): Promise<void> {
  const put = { kind: 'put', key: keyOf(location), value: new Uint8Array(0) } as const;
  await server.txn({ success: [put] }).catch((error: unknown) => {
    if (!(error instanceof CairnError)) throw error;
  });
}

/** The key has no host name, which a container changes with each run, and follows no link, whose target may be on the absent disk. */
function keyOf(location: string): Uint8Array {
  const place = location.startsWith('s3://') ? location.replace(/\/+$/, '') : resolve(location);
  return textKey(`retain/backup-places/${createHash('sha256').update(place).digest('hex')}`);
}

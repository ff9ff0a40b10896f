// Notices a server that has gone back in time as a whole, which it cannot notice by itself. Its metadata counts the backups that were
// begun, and each backup contains that count. A server with a lower count than the newest backup lacks what that backup may have.

import { CairnError } from '../base/errors.js';
import { keyText, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import type { BackupRepository } from './repository.js';
import { BackupSnapshot } from './snapshot.js';

export const backupCountKey = 'retain/backups-count';

/** Returns the number of the newest backup if the server is older than that. Then counts the backup that begins. */
export async function countBackup(
  server: Pick<KvStore, 'get' | 'txn'>,
  place: BackupRepository,
): Promise<number | undefined> {
  const own = await countIn(server);
  const { value: newest } = await place.list().next();
  // A damaged backup and a full disk are reported by the backup itself, and must not prevent it.
  const ignore = (error: unknown) => (error instanceof CairnError ? undefined : Promise.reject(error));
  const stored =
    newest &&
    (await BackupSnapshot.open(place.store, newest)
      .then(({ rows }) => countIn(rows))
      .catch(ignore));
  const value = textKey(String(own.count + 1));
  await server.txn({ success: [{ kind: 'put', key: textKey(backupCountKey), value }] }).catch(ignore);
  return stored?.cluster === own.cluster && stored.count > own.count ? newest.version : undefined;
}

async function countIn(kv: Pick<KvStore, 'get'>): Promise<{ cluster: string; count: number }> {
  const textOf = async (key: string) => keyText((await kv.get(textKey(key)))?.value ?? new Uint8Array(0));
  return { cluster: await textOf('cluster/id'), count: Number(await textOf(backupCountKey)) };
}

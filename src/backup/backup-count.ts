// Detects a server whose entire state was rolled back, which the server cannot detect itself. Its metadata counts the
// backups started, and each snapshot contains that counter. A server whose counter is below that of the newest snapshot
// may lack data that the snapshot has.

import { CairnError } from '../base/errors.js';
import { keyText, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import type { BackupRepository } from './repository.js';
import { BackupSnapshot } from './snapshot.js';

export const backupCountKey = 'retain/backups-count';
/** The id of the cluster whose repository a recovered server may continue. */
const predecessorKey = textKey('retain/restored-from');

/** Lets a running server, into which the snapshot was restored, continue the repository with the snapshot's counter. */
export async function succeedOwner(
  server: Pick<KvStore, 'get' | 'txn'>,
  repository: BackupRepository,
  snapshot: BackupSnapshot,
): Promise<void> {
  const [restored, own] = [await countIn(snapshot.rows), await countIn(server)];
  await server.txn({
    success: [
      { kind: 'put', key: predecessorKey, value: textKey((await repository.owner()) ?? restored.cluster) },
      { kind: 'put', key: textKey(backupCountKey), value: textKey(String(Math.max(restored.count, own.count))) },
    ],
  });
}

/** See `BackupRepository.belongTo`. Returns the id of the server's cluster. */
export async function claimRepository(
  server: Pick<KvStore, 'get'>,
  repository: BackupRepository,
  takesBack = false,
): Promise<string> {
  const { cluster } = await countIn(server);
  await repository.belongTo(cluster, await predecessorOf(server), takesBack);
  return cluster;
}

async function predecessorOf(server: Pick<KvStore, 'get'>): Promise<string | undefined> {
  const row = await server.get(predecessorKey);
  return row && keyText(row.value);
}

/** Increments the server's counter. Returns the newest snapshot's number if the server's state is older than it. */
export async function countBackup(
  server: Pick<KvStore, 'get' | 'txn'>,
  repository: BackupRepository,
): Promise<number | undefined> {
  const own = await countIn(server);
  const { value: newest } = await repository.list().next();
  // The backup itself reports a damaged snapshot or a full disk. Neither may stop it here.
  const ignore = (error: unknown) => (error instanceof CairnError ? undefined : Promise.reject(error));
  const stored =
    newest &&
    (await BackupSnapshot.open(repository.store, newest)
      .then(({ rows }) => countIn(rows))
      .catch(ignore));
  const value = textKey(String(own.count + 1));
  await server.txn({ success: [{ kind: 'put', key: textKey(backupCountKey), value }] }).catch(ignore);
  const isOwn = stored && [own.cluster, await predecessorOf(server)].includes(stored.cluster);
  return isOwn && stored.count > own.count ? newest.version : undefined;
}

async function countIn(kv: Pick<KvStore, 'get'>): Promise<{ cluster: string; count: number }> {
  const textOf = async (key: string) => keyText((await kv.get(textKey(key)))?.value ?? new Uint8Array(0));
  return { cluster: await textOf('cluster/id'), count: Number(await textOf(backupCountKey)) };
}

// Makes an empty store what another was when a backup was taken. What an interrupted restore has copied stays.

import type { BlobStore } from '../base/blob-store.js';
import { type BlobHash, type Digest, formatHash, toHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { KeyRecordStore } from '../base/key-record-store.js';
import { allRows } from '../meta/all-rows.js';
import { compareKeys } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { TxnWriter } from '../meta/txn-writer.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { type CopyProgress, copyBlobs, noting, readerOf } from './copy-blobs.js';
import { someOf } from './left-out.js';
import { pagesOf } from './metadata-pages.js';
import { describeLack, findNeeded, type Lack } from './reachable-set.js';
import type { BackupSnapshot } from './snapshot.js';

export interface RestoreTarget {
  readonly store: Pick<BlobStore, 'stat' | 'write' | 'writeMany'>;
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  readonly keyRecords: Pick<KeyRecordStore, 'write'>;
  /** A running server keeps its own accounts, and its own place among others. */
  readonly isRunning: boolean;
  /** Called when the restore is going to change the target. */
  onBegin?(): Promise<void>;
}

export interface RestoreDeps {
  readonly moment: BackupSnapshot;
  readonly kinds: DataKinds;
  /** Has the blobs of the backup. */
  readonly from: Pick<BlobStore, 'open'>;
  readonly to: RestoreTarget;
  readonly signal: AbortSignal;
  readonly progress: CopyProgress;
}

/** Returns what the backup has lost, or never had whole. `failed_precondition` if there are other names or accounts. */
export async function restoreAll(deps: RestoreDeps): Promise<CairnError[]> {
  const { moment, kinds, from, to, signal, progress } = deps;
  const takes = (key: Uint8Array) => !to.isRunning || kinds.isPortable(key);
  for await (const { key, value } of allRows(to.kv)) {
    if (kinds.isContent(key) && takes(key)) await refuseOther(moment, key, value);
  }
  await to.onBegin?.();
  const [listed, lost] = [new HashSet(), new HashSet()];
  const lostNames: string[] = [];
  const onLost = ({ hash }: Digest) => {
    lost.add(hash);
    lostNames.push(formatHash(hash));
  };
  const copy = { from: readerOf(from), to: to.store, signal, progress, onLost };
  await copyBlobs({ ...copy, collectable: undefined }, noting(moment.blobs('kept'), listed));
  await copyBlobs({ ...copy, collectable: true }, noting(moment.blobs('parts'), listed));
  for await (const page of pagesOf(allRows(moment.notes))) {
    await to.keyRecords.write(page.map(({ key, value }) => ({ key: toHash(key), bytes: value })));
  }
  // Names come last, so that nobody finds one whose blobs are not there yet.
  const writer = new TxnWriter(to.kv);
  for await (const { key, value } of allRows(moment.rows))
    if (takes(key)) await writer.add({ kind: 'put', key, value });
  await writer.end();

  const lacks: Lack[] = [];
  const present = { has: (hash: BlobHash) => listed.has(hash) && !lost.has(hash) };
  await findNeeded({ store: from, kv: moment.rows, kinds, present, onLack: (lack) => void lacks.push(lack) });
  const losses = lostNames.length > 0 ? [damagedInBackup(lostNames)] : [];
  for (const lack of lacks) losses.push(await describeLack(lack, 'is not restored as a whole'));
  return losses;
}

function damagedInBackup(blobs: readonly string[]): CairnError {
  return new CairnError(
    'corrupt',
    `damaged in the backup, and missing now: ${someOf(blobs)}; all others were restored`,
  );
}

async function refuseOther({ rows }: BackupSnapshot, key: Uint8Array, value: Uint8Array): Promise<void> {
  const backedUp = await rows.get(key);
  if (backedUp !== undefined && compareKeys(backedUp.value, value) === 0) return;
  throw new CairnError('failed_precondition', 'there are other names or accounts: a backup is restored where none are');
}

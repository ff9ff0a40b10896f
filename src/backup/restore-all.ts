// Restores a whole snapshot into an empty store, or only its blobs into any store. A retry skips what an interrupted restore has copied.

import { type BlobHash, type Digest, formatHash, toHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { KeyRecordStore } from '../base/store/key-record-store.js';
import { allRows } from '../meta/all-rows.js';
import { compareKeys } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { TxnWriter } from '../meta/txn-writer.js';
import type { CopyProgress } from '../store/copy/copy-blobs.js';
import { copyBlobs } from '../store/copy/copy-blobs.js';
import type { CopySource } from '../store/copy/copy-source.js';
import type { CopyTarget } from '../store/copy/copy-target.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { summarizeNames } from './left-out.js';
import { pagesOf } from './metadata-pages.js';
import { describeIncomplete, findIncomplete, findKeyed, findReachable } from './reachable-set.js';
import type { BackupSnapshot } from './snapshot.js';
import { addingTo } from './snapshot.js';

export interface RestoreTarget {
  readonly store: CopyTarget & Pick<BlobStore, 'open'>;
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  readonly keyRecords: Pick<KeyRecordStore, 'write'>;
  /** A running server keeps its own accounts and cluster identity. */
  readonly isRunning: boolean;
  /** Called just before the first write to the target. */
  onBegin?(): Promise<void>;
}

export interface RestoreDeps {
  readonly snapshot: BackupSnapshot;
  readonly kinds: DataKinds;
  /** The repository's blob store. */
  readonly from: CopySource;
  readonly to: RestoreTarget;
  readonly signal: AbortSignal;
  readonly progress: CopyProgress;
}

/** Returns an error for each loss in the snapshot. Throws `failed_precondition` if the target has other data. */
export async function restoreAll(deps: RestoreDeps): Promise<CairnError[]> {
  const { snapshot, kinds, from, to } = deps;
  const takes = (key: Uint8Array) => !to.isRunning || kinds.isPortable(key);
  for await (const { key, value } of allRows(to.kv)) {
    if (kinds.isContent(key) && takes(key)) await refuseOther(snapshot, key, value);
  }
  await to.onBegin?.();
  const { present, losses } = await restoreBlobs(deps);
  // Write the metadata last, so that no client finds a name whose blobs are not yet stored.
  const writer = new TxnWriter(to.kv);
  for await (const { key, value } of allRows(snapshot.rows))
    if (takes(key)) await writer.add({ kind: 'put', key, value });
  await writer.end();

  const incomplete = await findIncomplete({ store: from, kv: snapshot.rows, kinds, present });
  for (const root of incomplete) losses.push(await describeIncomplete(root, 'is only partly restored'));
  return losses;
}

/** Copies the blobs and key records that the target lacks. A running server keeps its newer key records. */
export async function restoreBlobs({ snapshot, kinds, from, to, signal, progress }: RestoreDeps) {
  const [listed, lost] = [new HashSet(), new HashSet()];
  const lostNames: string[] = [];
  const onLost = ({ hash }: Digest) => {
    lost.add(hash);
    lostNames.push(formatHash(hash));
  };
  const copy = { from, to: to.store, signal, progress, onLost, verified: new HashSet() };
  await copyBlobs({ ...copy, collectable: undefined }, addingTo(snapshot.blobs('standalone'), listed));
  await copyBlobs({ ...copy, collectable: true }, addingTo(snapshot.blobs('collectable'), listed));
  const unlisted = snapshot.unlistedBlobs(async () => {
    const needed = await findReachable({
      store: from,
      kv: snapshot.rows,
      kinds,
      present: listed,
      onIncomplete: () => {},
    });
    const { keyed } = await findKeyed(kinds, snapshot.keyRecords);
    return { has: (hash) => !listed.has(hash) && (needed.has(hash) || keyed.has(hash)) };
  });
  await copyBlobs({ ...copy, collectable: true }, addingTo(unlisted, listed));
  for await (const page of pagesOf(allRows(snapshot.keyRecords))) {
    await to.keyRecords.write(page.map(({ key, value }) => ({ key: toHash(key), bytes: value })));
  }
  const present = { has: (hash: BlobHash) => listed.has(hash) && !lost.has(hash) };
  const losses = lostNames.length > 0 ? [damagedInBackup(lostNames)] : [];
  return { present, losses };
}

function damagedInBackup(blobs: readonly string[]): CairnError {
  return new CairnError(
    'corrupt',
    `damaged in the backup and not restored: ${summarizeNames(blobs)}; all other blobs were restored`,
  );
}

async function refuseOther({ rows }: BackupSnapshot, key: Uint8Array, value: Uint8Array): Promise<void> {
  const backedUp = await rows.get(key);
  if (backedUp !== undefined && compareKeys(backedUp.value, value) === 0) return;
  throw new CairnError('failed_precondition', 'the target has other names or accounts: restore into an empty one');
}

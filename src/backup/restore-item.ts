// Restores one item of a snapshot to a running server: blobs, then key records, then rows. Never overwrites a row.

import { type BlobHash, type Digest, emptyDigest, formatHash, hashesEqual, hashKey } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { absent, compareKeys, keyName, keyText } from '../meta/keys.js';
import type { KeyRange, KeyValue, KvStore } from '../meta/kv.js';
import { type CopyDeps, copyBlobs } from '../store/copy/copy-blobs.js';
import type { Selection } from '../store/gc/data-kind.js';
import { CallbackMarks } from '../store/gc/marks.js';
import { summarizeNames } from './left-out.js';
import type { RestoreDeps } from './restore-all.js';

/** Rows in one transaction that restores a single item. */
const restoredRowsCountMax = 16;

export interface RestoreItemDeps extends RestoreDeps, Pick<CopyDeps, 'verified'> {
  /** Whether the blob is reachable from a GC root on the server. */
  isReachable(blob: BlobHash): Promise<boolean>;
}

/**
 * Returns false, without writing, if the snapshot has no such item. Throws `failed_precondition` if the server has a
 * different item of that name, and `corrupt` if the snapshot lacks one of its blobs. The caller must have a hold on the
 * server's collectable blobs.
 */
export async function restoreItem(deps: RestoreItemDeps, selection: Selection): Promise<boolean> {
  const { snapshot, to } = deps;
  const { rows: ranges = [], keyRecords = [], blobs = [], isSet = false } = selection;
  const rows = await rowsIn(snapshot.rows, ranges);
  if (ranges.length > 0 && rows.length === 0) return false;
  const missing = new Map(rows.map((row) => [keyName(row.key), row]));
  for (const { key, value } of await rowsIn(to.kv, ranges)) {
    const backedUp = missing.get(keyName(key));
    if (!isSet && (backedUp === undefined || compareKeys(backedUp.value, value) !== 0)) throw exists();
    missing.delete(keyName(key));
  }

  const { wanted, isWhole } = await blobsOf(deps, rows, blobs);
  const standalone = await take(deps, 'standalone', wanted);
  const collectable = await take(deps, 'collectable', wanted);
  if (rows.length === 0 && wanted.size > 0) return false;
  if (wanted.size > 0 || !isWhole) throw damaged([...wanted.values()]);
  await copy(deps, standalone, undefined);
  await copy(deps, collectable, true);
  if (rows.length === 0) {
    // A blob requested by digest that no root references would be garbage-collected again, so make it standalone.
    for (const blob of collectable) if (!(await deps.isReachable(blob.hash))) await copy(deps, [blob], undefined);
  }

  if (keyRecords.length > 0) await to.keyRecords.write(keyRecords);
  const added = [...missing.values()];
  for (let at = 0; at < added.length; at += restoredRowsCountMax) {
    const batch = added.slice(at, at + restoredRowsCountMax);
    const { succeeded } = await to.kv.txn({
      compares: isSet ? [] : batch.map(({ key }) => absent(key)),
      success: batch.map(({ key, value }) => ({ kind: 'put', key, value })),
    });
    if (!succeeded) throw exists();
  }
  return true;
}

async function rowsIn(kv: Pick<KvStore, 'range'>, ranges: readonly KeyRange[]): Promise<KeyValue[]> {
  const rows: KeyValue[] = [];
  for (const range of ranges) {
    let after: Uint8Array | undefined;
    for (let more = true; more;) {
      const page = await kv.range(range, { after });
      for (const row of page.items) rows.push(row);
      after = page.items.at(-1)?.key;
      more = page.more;
    }
  }
  return rows;
}

/** Returns the given blobs and all that the rows reference, keyed by `hashKey`. */
async function blobsOf({ snapshot, kinds, from }: RestoreDeps, rows: readonly KeyValue[], given: readonly BlobHash[]) {
  const wanted = new Map<string, BlobHash>();
  const marks = new CallbackMarks((hash) => {
    if (!hashesEqual(hash, emptyDigest.hash)) wanted.set(hashKey(hash), hash);
  });
  for (const hash of given) marks.add(hash);
  const roots = kinds.roots({ store: from, kv: snapshot.rows });
  let isWhole = true;
  for (const row of rows) {
    const kind = roots.find(({ prefix }) => keyText(row.key).startsWith(prefix));
    if (kind !== undefined && !(await kind.root(row).mark(marks))) isWhole = false;
  }
  return { wanted, isWhole };
}

/** Removes from `wanted` the blobs that are in this folder, and returns them. Those of a lost node count as collectable. */
export async function take(
  { snapshot }: RestoreDeps,
  folder: 'standalone' | 'collectable',
  wanted: Map<string, BlobHash>,
) {
  const found: Digest[] = [];
  for await (const digest of snapshot.blobs(folder)) {
    if (wanted.size === 0) break;
    if (wanted.delete(hashKey(digest.hash))) found.push(digest);
  }
  if (folder === 'standalone' || wanted.size === 0) return found;
  const isWanted = { has: (hash: BlobHash) => wanted.has(hashKey(hash)) };
  for await (const digest of snapshot.unlistedBlobs(async () => isWanted)) {
    wanted.delete(hashKey(digest.hash));
    found.push(digest);
  }
  return found;
}

async function copy(
  { from, to, signal, progress, verified }: RestoreItemDeps,
  digests: readonly Digest[],
  collectable: true | undefined,
) {
  const lost: BlobHash[] = [];
  const onLost = ({ hash }: Digest) => void lost.push(hash);
  await copyBlobs({ from, to: to.store, collectable, signal, progress, onLost, verified }, digests);
  if (lost.length > 0) throw damaged(lost);
}

function exists(): CairnError {
  return new CairnError('failed_precondition', 'the server has a different item of that name: remove it first');
}

function damaged(blobs: readonly BlobHash[]): CairnError {
  const what = blobs.length === 0 ? 'a list of its blobs' : summarizeNames(blobs.map(formatHash));
  return new CairnError('corrupt', `damaged or missing in the backup: ${what}`);
}

// Gives a running server one item of a backup as it was: its blobs, then its notes, then its rows. No row is overwritten.

import { type BlobHash, type Digest, emptyDigest, formatHash, hashesEqual, hashKey } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { absent, compareKeys, keyName, keyText } from '../meta/keys.js';
import type { KeyRange, KeyValue, KvStore } from '../meta/kv.js';
import type { Selection } from '../store/gc/data-kind.js';
import { PassedMarks } from '../store/gc/marks.js';
import { copyBlobs, readerOf } from './copy-blobs.js';
import { someOf } from './left-out.js';
import type { RestoreDeps } from './restore-all.js';

export interface RestoreItemDeps extends RestoreDeps {
  /** Whether a root of the server needs the blob. */
  isNeeded(blob: BlobHash): Promise<boolean>;
}

/**
 * Returns false, and changes nothing, if the backup has no such item. `failed_precondition` if the server has another item of that name,
 * `corrupt` if the backup has lost a part of it. The caller holds the server's parts.
 */
export async function restoreItem(deps: RestoreItemDeps, selection: Selection): Promise<boolean> {
  const { moment, to } = deps;
  const { rows: ranges = [], keyRecords = [], blobs = [], isSet = false } = selection;
  const rows = await rowsIn(moment.rows, ranges);
  if (ranges.length > 0 && rows.length === 0) return false;
  const missing = new Map(rows.map((row) => [keyName(row.key), row]));
  for (const { key, value } of await rowsIn(to.kv, ranges)) {
    const backedUp = missing.get(keyName(key));
    if (!isSet && (backedUp === undefined || compareKeys(backedUp.value, value) !== 0)) throw exists();
    missing.delete(keyName(key));
  }

  const { wanted, isWhole } = await blobsOf(deps, rows, blobs);
  const [standalone, collectable] = [await take(deps, 'kept', wanted), await take(deps, 'parts', wanted)];
  if (rows.length === 0 && wanted.size > 0) return false;
  if (wanted.size > 0 || !isWhole) throw damaged([...wanted.values()]);
  await copy(deps, standalone, undefined);
  await copy(deps, collectable, true);
  if (rows.length === 0) {
    // A part that was asked for by itself, and that nothing needs, would be collected again.
    for (const part of collectable) if (!(await deps.isNeeded(part.hash))) await copy(deps, [part], undefined);
  }

  if (keyRecords.length > 0) await to.keyRecords.write(keyRecords);
  const added = [...missing.values()];
  for (let at = 0; at < added.length; at += limits.restoredRowsCountMax) {
    const some = added.slice(at, at + limits.restoredRowsCountMax);
    const { succeeded } = await to.kv.txn({
      compares: isSet ? [] : some.map(({ key }) => absent(key)),
      success: some.map(({ key, value }) => ({ kind: 'put', key, value })),
    });
    if (!succeeded) throw exists();
  }
  return true;
}

async function rowsIn(kv: Pick<KvStore, 'range'>, ranges: readonly KeyRange[]): Promise<KeyValue[]> {
  const rows: KeyValue[] = [];
  for (const range of ranges) {
    let after: Uint8Array | undefined;
    for (let more = true; more; ) {
      const page = await kv.range(range, { after });
      for (const row of page.items) rows.push(row);
      after = page.items.at(-1)?.key;
      more = page.more;
    }
  }
  return rows;
}

/** The given blobs and all that the rows reference, by `hashKey`. */
async function blobsOf({ moment, kinds, from }: RestoreDeps, rows: readonly KeyValue[], given: readonly BlobHash[]) {
  const wanted = new Map<string, BlobHash>();
  const marks = new PassedMarks((hash) => {
    if (!hashesEqual(hash, emptyDigest.hash)) wanted.set(hashKey(hash), hash);
  });
  for (const hash of given) marks.add(hash);
  const roots = kinds.roots({ store: from, kv: moment.rows });
  let isWhole = true;
  for (const row of rows) {
    const kind = roots.find(({ prefix }) => keyText(row.key).startsWith(prefix));
    if (kind !== undefined && !(await kind.root(row).mark(marks))) isWhole = false;
  }
  return { wanted, isWhole };
}

/** Removes from `wanted` the blobs that the folder of the backup has, and returns them. */
async function take({ moment }: RestoreDeps, folder: 'kept' | 'parts', wanted: Map<string, BlobHash>) {
  const found: Digest[] = [];
  for await (const digest of moment.blobs(folder)) {
    if (wanted.size === 0) break;
    if (wanted.delete(hashKey(digest.hash))) found.push(digest);
  }
  return found;
}

async function copy(
  { from, to, signal, progress }: RestoreDeps,
  digests: readonly Digest[],
  collectable: true | undefined,
) {
  const lost: BlobHash[] = [];
  const onLost = ({ hash }: Digest) => void lost.push(hash);
  await copyBlobs({ from: readerOf(from), to: to.store, collectable, signal, progress, onLost }, digests);
  if (lost.length > 0) throw damaged(lost);
}

function exists(): CairnError {
  return new CairnError('failed_precondition', 'the server has another one of that name: remove it first');
}

function damaged(blobs: readonly BlobHash[]): CairnError {
  const what = blobs.length === 0 ? 'a list of its blobs' : someOf(blobs.map(formatHash));
  return new CairnError('corrupt', `damaged or missing in the backup: ${what}`);
}

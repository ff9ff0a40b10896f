// The file `snapshots` of a repository in a directory: a copy of the metadata rows that name its snapshots and its
// owner. The metadata counts while it is intact, because earlier releases update only that. Otherwise it is rebuilt
// from this list. Chunk claims are not in the list: each backup writes lost ones again from the blobs' records.

import { join } from 'node:path';
import { CairnError } from '../base/errors.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { FileSystem } from '../lib/log/file-system.js';
import { replaceFile } from '../lib/log/replace-file.js';
import { checkedLines, readSmallFile } from '../lib/log/small-file.js';
import { currentRevision } from '../meta/current-revision.js';
import { keyText, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { TxnWriter } from '../meta/txn-writer.js';
import {
  decodeTreeName,
  decodeVersion,
  encodeTreeName,
  encodeVersion,
  type NamedTree,
  treeNameKeys,
} from '../names/tree/tree-name-rows.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { rootRows } from '../store/gc/root-rows.js';
import { findUnlisted } from './find-unlisted.js';
import {
  backupName,
  decodeOwner,
  encodeOwner,
  newerKey,
  ownerAfter,
  ownerKey,
  unfinishedKey,
} from './repository-rows.js';

export const snapshotListFile = 'snapshots';

export interface SnapshotList {
  /** The revision of the metadata from which the rows were read. */
  readonly revision: number;
  /** All these keys and values are text. */
  readonly rows: Readonly<Record<string, string>>;
}

const nameKey = treeNameKeys.name(backupName);
const versionsPrefix = keyText(treeNameKeys.versions(backupName));

/** Undefined if the metadata is not that of a repository. */
export async function listOf(kv: KvStore): Promise<SnapshotList | undefined> {
  if ((await kv.get(ownerKey)) === undefined) return undefined;
  return { revision: await currentRevision(kv), rows: await listedRows(kv) };
}

async function listedRows(kv: KvStore): Promise<Record<string, string>> {
  const rows: Record<string, string> = {};
  for (const key of [ownerKey, newerKey, unfinishedKey, nameKey]) {
    const row = await kv.get(key);
    if (row !== undefined) rows[keyText(key)] = keyText(row.value);
  }
  for await (const page of rootRows(kv, versionsPrefix))
    for (const { key, value } of page) rows[keyText(key)] = keyText(value);
  return rows;
}

/** Undefined if there is no such file. Throws `corrupt` if it is damaged. */
export async function readSnapshotList(fs: FileSystem, directory: string): Promise<SnapshotList | undefined> {
  const path = join(directory, snapshotListFile);
  const bytes = await readSmallFile(fs, path);
  if (bytes === undefined) return undefined;
  const text = checkedLines.decode(bytes);
  if (text === undefined) throw new CairnError('corrupt', `${path} is damaged`);
  const { version, revision, rows } = JSON.parse(text) as SnapshotList & { readonly version: number };
  if (version !== 1) throw new CairnError('failed_precondition', `${path} was written by a newer Cairn`);
  return { revision, rows };
}

export function writeSnapshotList(fs: FileSystem, directory: string, list: SnapshotList): Promise<void> {
  const text = checkedLines.encode(`${JSON.stringify({ version: 1, ...list })}\n`);
  return replaceFile(fs, join(directory, snapshotListFile), Buffer.from(text));
}

/** Whether the metadata has lost a change that the list has. */
export async function isBehind(kv: KvStore, list: SnapshotList): Promise<boolean> {
  const current = await listOf(kv);
  if (current === undefined || current.revision < list.revision) return true;
  return current.revision === list.revision && JSON.stringify(current.rows) !== JSON.stringify(list.rows);
}

/** Fills empty metadata from the list, and allows for the backups and prunes that the list has missed. */
export async function rebuildFromList(
  kv: KvStore,
  store: BlobStore,
  kinds: DataKinds,
  { rows }: SnapshotList,
): Promise<void> {
  const rowAt = (key: Uint8Array) => (keyText(key) in rows ? textKey(rows[keyText(key)]!) : undefined);
  const listed = Object.entries(rows)
    .filter(([key]) => key.startsWith(versionsPrefix))
    .map(([, value]) => decodeVersion(textKey(value)));
  const snapshots: NamedTree[] = [];
  // No two snapshots have the same root, so a prune deletes it.
  for (const each of listed.reverse()) if ((await store.stat([each.tree]))[0] !== undefined) snapshots.push(each);
  const name = rowAt(nameKey);
  let owner = decodeOwner(rowAt(ownerKey)!);
  let last = name === undefined ? 0 : decodeTreeName(name).last;
  for (const { cluster, ...found } of await findUnlisted(store, kinds, snapshots)) {
    snapshots.push({ ...found, name: backupName, version: ++last, host: '' });
    owner = ownerAfter(owner, cluster);
  }
  const writer = new TxnWriter(kv);
  const put = (key: Uint8Array, value: Uint8Array | undefined) => value && writer.add({ kind: 'put', key, value });
  for (const each of snapshots) await put(treeNameKeys.version(backupName, each.version), encodeVersion(each));
  const latest = snapshots.at(-1);
  await put(nameKey, latest && encodeTreeName({ latest, last }));
  for (const key of [newerKey, unfinishedKey]) await put(key, rowAt(key));
  // The owner comes last, so that `isBehind` notices an interrupted rebuild.
  await put(ownerKey, encodeOwner(owner));
  await writer.end();
}

// Finds upload sessions by the names of their files, through a secondary index. A session and its entry are added and deleted
// in one transaction. Sessions from before 0.8.0 have no entries, so lookups scan all sessions until `repair` has run.

import { allDone } from '../../../base/async/all-done.js';
import { inBatches } from '../../../base/async/in-batches.js';
import { metadataLimits } from '../../../base/limits/metadata.js';
import { isWithin } from '../../../base/names/namespace.js';
import { compareKeys, keyName, prefixRange, textKey, unchanged } from '../../../meta/keys.js';
import type { KeyValue, KvStore, Operation } from '../../../meta/kv.js';
import { rowsIn } from '../../../meta/within-ranges.js';
import { decodeUploadRow, entryIn, type UploadRow, uploadIdCharacters, uploadKeys } from '../upload-rows.js';
import type { HeldUpload } from './upload-writer.js';

const sessionReadsConcurrencyMax = 64;

export class UploadIndex {
  #isComplete = false;

  constructor(private readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>) {}

  /** The sessions of one file, the most recently active first. */
  async named(name: string): Promise<HeldUpload[]> {
    return latestFirst((await this.#find([uploadKeys.ofName(name)], (row) => row.name === name)).sessions);
  }

  /** The sessions in these namespaces, sorted by ID. `count` is undefined if only reading them all can tell it. */
  within(namespaces: readonly string[]): Promise<FoundUploads> {
    return this.#find(namespaces.map(uploadKeys.within), ({ name }) => isWithin(namespaces, name));
  }

  /** The sessions whose names start with a prefix and match, sorted by name and then by ID. Reads them only as they are requested. */
  async *byName(prefixes: readonly string[], matches: (name: string) => boolean): AsyncGenerator<HeldUpload> {
    const found: Pick<UploadRow, 'name' | 'uploadId'>[] = [];
    if (this.#isComplete) {
      const ranges = prefixes.map((prefix) => prefixRange(uploadKeys.entries(prefix)));
      for await (const { key } of rowsIn(this.kv, ...ranges)) found.push(entryIn(key));
    } else for await (const { row } of scanUploads(this.kv, '')) found.push(row);
    const isWanted = ({ name }: Pick<UploadRow, 'name'>) =>
      prefixes.some((each) => name.startsWith(each)) && matches(name);
    // The order of the entries differs, because a slash follows each name.
    const sorted = found
      .filter(isWanted)
      .map(({ name, uploadId }) => ({ uploadId, order: textKey(`${name}\0${uploadId}`) }))
      .sort((a, b) => compareKeys(a.order, b.order));
    yield* this.#read([...new Set(sorted.map(({ uploadId }) => uploadId))], isWanted);
  }

  /** Adds the missing entries, and deletes those without a session. Sessions may change meanwhile. */
  async repair(): Promise<void> {
    const { kv } = this;
    const stale = new Map<string, KeyValue>();
    for await (const entry of rowsIn(kv, prefixRange(uploadKeys.entries()))) stale.set(keyName(entry.key), entry);
    const unindexed = scanUploads(kv, '', (row) => !stale.delete(keyName(uploadKeys.entry(row))));
    for await (const batch of inBatches(unindexed, metadataLimits.kvOperationsCountMax))
      await kv.txn({ success: batch.map(({ row }) => putIndexEntry(row)) });
    for await (const batch of inBatches(stale.values(), metadataLimits.kvOperationsCountMax)) {
      // A new session may have taken the ID.
      const compares = batch.map((entry) => unchanged(entry.key, entry));
      await kv.txn({ compares, success: batch.map(({ key }) => ({ kind: 'delete', range: { start: key } })) });
    }
    this.#isComplete = true;
  }

  async #find(prefixes: readonly Uint8Array[], matches: RowFilter): Promise<FoundUploads> {
    if (!this.#isComplete) return { sessions: scanUploads(this.kv, '', matches), count: undefined };
    const ids = new Set<string>();
    for await (const { key } of rowsIn(this.kv, ...prefixes.map(prefixRange)))
      ids.add(keyName(key.subarray(-uploadIdCharacters)));
    return { sessions: this.#read([...ids].sort(), matches), count: async () => ids.size };
  }

  async *#read(ids: readonly string[], matches: RowFilter): AsyncGenerator<HeldUpload> {
    for await (const batch of inBatches(ids, sessionReadsConcurrencyMax)) {
      for (const item of await allDone(batch.map((id) => this.kv.get(uploadKeys.session(id))))) {
        if (item === undefined) continue;
        const row = decodeUploadRow(item.value);
        if (matches(row)) yield { row, revision: item.revision };
      }
    }
  }
}

type RowFilter = (row: UploadRow) => boolean;

export interface FoundUploads {
  readonly sessions: AsyncIterable<HeldUpload> | Iterable<HeldUpload>;
  readonly count: (() => Promise<number>) | undefined;
}

export function putIndexEntry(row: UploadRow): Operation {
  return { kind: 'put', key: uploadKeys.entry(row), value: new Uint8Array(0) };
}

/** The sessions whose IDs start like this, sorted by ID. */
export async function* scanUploads(
  kv: Pick<KvStore, 'range'>,
  idStart: string,
  matches: RowFilter = () => true,
): AsyncGenerator<HeldUpload> {
  for await (const { value, revision } of rowsIn(kv, prefixRange(uploadKeys.session(idStart)))) {
    const row = decodeUploadRow(value);
    if (matches(row)) yield { row, revision };
  }
}

/** Like `scanUploads`, the most recently active first. */
export function findUploads(kv: KvStore, idStart: string, matches?: RowFilter): Promise<HeldUpload[]> {
  return latestFirst(scanUploads(kv, idStart, matches));
}

async function latestFirst(sessions: FoundUploads['sessions']): Promise<HeldUpload[]> {
  const all = await Array.fromAsync(sessions);
  return all.sort((a, b) => b.row.expiresAt - a.row.expiresAt);
}

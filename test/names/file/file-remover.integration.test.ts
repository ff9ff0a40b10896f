// Concurrent deletions share transactions, but succeed or fail individually.

import { expect, it, vi } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore, TxnResult } from '../../../src/meta/kv.js';
import { TxnWriter } from '../../../src/meta/txn-writer.js';
import { readCounts, sumCounts } from '../../../src/names/file/file-counts.js';
import type { FileInfo } from '../../../src/names/file/file-info.js';
import {
  countsRowOf,
  decodeFileRow,
  encodeCounts,
  encodeFileRow,
  encodeVersionRow,
  fileKeys,
} from '../../../src/names/file/file-rows.js';
import { NamedFiles } from '../../../src/names/file/named-files.js';
import { CallbackMarks } from '../../../src/store/gc/marks.js';
import type { Referrer } from '../../../src/store/gc/root.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { type ServedFiles, withFiles } from '../../support/servers/file-service.js';
import { seededRandom } from '../../support/simulation/random.js';

const nothing = { files: 0, versions: 0, chunks: 0, bytes: 0 };

/** Creates files in one counter shard. */
async function storeAlike({ deps }: ServedFiles, count: number): Promise<FileInfo[]> {
  const random = seededRandom(1);
  const bytes = (length: number) => (length === 1 ? new Uint8Array(1) : random.bytes(length));
  const files = new NamedFiles({ ...deps, random: { ...deps.random, bytes } });
  const stored: FileInfo[] = [];
  for (let i = 0; i < count; i++) stored.push(await files.upload(`name ${i}`, Buffer.from(`file ${i}`)));
  expect(new Set(stored.map(({ fileId }) => countsRowOf(fileId))).size).toBe(1);
  return stored;
}

const outcomeOf = (deletion: Promise<void>) => deletion.then(() => 'deleted', errorCode);

/** All file rows except the counters. */
async function rowsLeft(kv: KvStore): Promise<number> {
  return (await kv.count(prefixRange(textKey('file/')))) - (await kv.count(prefixRange(fileKeys.counts())));
}

it('deletes many files in few transactions, and releases all their versions', () =>
  withFiles(async (served) => {
    const { files, deps } = served;
    const stored = await storeAlike(served, 100);
    const second = await files.upload('name 5', Buffer.from('second'));
    const pruned = await files.upload('name 6', Buffer.from('pruned'));
    await files.prune(pruned.fileId, { last: 1 });
    const needs: Referrer[] = [];
    deps.retention.release = (need) => void needs.push(need);
    const txn = vi.spyOn(deps.kv, 'txn');

    await Promise.all(stored.map(({ fileId }) => files.delete(fileId, { purges: true })));
    expect(txn.mock.calls.length).toBeLessThanOrEqual(5);
    expect(await files.counts()).toEqual(nothing);
    expect(await rowsLeft(deps.kv)).toBe(0);
    const marked = new Set<string>();
    for (const need of needs) await need.mark(new CallbackMarks((hash) => void marked.add(hashHex(hash))));
    const versions = [...stored.filter(({ name }) => name !== pruned.name), second, pruned];
    expect(versions.filter(({ manifest }) => !marked.has(hashHex(manifest)))).toEqual([]);
  }));

it('rejects only the deletions that fail their checks', () =>
  withFiles(async (served) => {
    const { files } = served;
    const [a, b, c, d] = (await storeAlike(served, 4)).map(({ fileId }) => fileId) as [string, string, string, string];
    const when = () => {
      throw new CairnError('failed_precondition', 'it has changed');
    };
    const deletions = [
      { outcome: 'deleted', deletion: files.delete(a) },
      { outcome: 'deleted', deletion: files.delete(b) },
      { outcome: 'failed_precondition', deletion: files.delete(c, { when }) },
      { outcome: 'not_found', deletion: files.delete(`${a}00`) },
      { outcome: 'not_found', deletion: files.delete(b) },
      { outcome: 'deleted', deletion: files.delete(d) },
    ];
    const outcomes = await Promise.all(deletions.map(({ deletion }) => outcomeOf(deletion)));
    expect(outcomes).toEqual(deletions.map(({ outcome }) => outcome));
    expect(await files.counts()).toMatchObject({ files: 1, versions: 1 });
    expect(await files.info(c)).toMatchObject({ name: 'name 2' });
  }));

it('deletes the other files when one conflicts on every attempt', () =>
  withFiles(async (served) => {
    const { kv, clock } = served.deps;
    const stored = await storeAlike(served, 6);
    const busy = fileKeys.byId(stored[3]!.fileId);
    const txn = kv.txn.bind(kv);
    kv.txn = async (asked) => {
      const isDeletingIt = asked.compares?.some(({ key }) => Buffer.from(key).equals(busy));
      if (isDeletingIt) await txn({ success: [{ kind: 'put', key: busy, value: (await kv.get(busy))!.value }] });
      return txn(asked);
    };
    const hurried = { ...clock, after: (_: number, ring: () => void) => clock.after(0, ring) };
    const files = new NamedFiles({ ...served.deps, clock: hurried });
    const outcomes = await Promise.all(stored.map(({ fileId }) => outcomeOf(files.delete(fileId))));
    expect(outcomes).toEqual(['deleted', 'deleted', 'deleted', 'conflict', 'deleted', 'deleted']);
  }));

it('retries a whole batch after a conflict, with the current rows', () =>
  withFiles(async (served) => {
    const { files, deps } = served;
    const stored = await storeAlike(served, 6);
    const commit = deps.kv.txn.bind(deps.kv);
    const txn = vi.spyOn(deps.kv, 'txn').mockImplementationOnce(async (asked) => {
      await files.upload('name 3', Buffer.from('second'));
      txn.mockClear();
      return commit(asked);
    });
    await Promise.all(stored.map(({ name }) => files.deleteByName(name, undefined, true)));
    expect(txn).toHaveBeenCalledTimes(1);
    expect(await files.counts()).toEqual(nothing);
    expect(await rowsLeft(deps.kv)).toBe(0);
  }));

it("deletes two files although an outdated row gives one the other's name", () =>
  withFiles(async (served) => {
    const { files, deps } = served;
    const [a, b] = (await storeAlike(served, 2)) as [FileInfo, FileInfo];
    const get = deps.kv.get.bind(deps.kv);
    const row = (await get(fileKeys.byId(a.fileId)))!;
    const value = encodeFileRow({ ...decodeFileRow(row.value), name: b.name });
    deps.kv.get = async (key, options) =>
      options?.stale && Buffer.from(key).equals(row.key)
        ? { ...row, value, revision: row.revision - 1 }
        : get(key, options);
    await Promise.all([files.delete(a.fileId), files.delete(b.fileId)]);
    expect(await rowsLeft(deps.kv)).toBe(0);
  }));

it('continues with the queued deletions after a failed transaction', () =>
  withFiles(async (served) => {
    const stored = await storeAlike(served, 3);
    const remove = ({ fileId }: FileInfo) => outcomeOf(served.files.delete(fileId));
    let queued: Promise<string>[] = [];
    vi.spyOn(served.deps.kv, 'txn').mockImplementationOnce(async () => {
      queued = stored.slice(1).map(remove);
      throw new CairnError('unavailable', 'no leader');
    });
    const outcomes = [await remove(stored[0]!), ...(await Promise.all(queued))];
    expect(outcomes).toEqual(['unavailable', 'deleted', 'deleted']);
    await served.files.delete(stored[0]!.fileId);
    expect(await served.files.counts()).toEqual(nothing);
  }));

it('deletes all versions without exceeding the limit per transaction', () =>
  withFiles(async (served) => {
    const { files, deps } = served;
    const { kv } = deps;
    const stored = await storeAlike(served, 4);
    lowerLimits(metadataLimits, { kvDeletedCountMax: 1000 });
    const most = metadataLimits.kvDeletedCountMax;
    for (const [at, count] of [1, 0.6 * most, 0.6 * most, most + 1].entries())
      await fill(kv, stored[at]!.fileId, count);
    const txn = vi.spyOn(kv, 'txn');

    await Promise.all(stored.map(({ fileId }) => files.delete(fileId, { purges: true })));
    expect(await files.counts()).toEqual(nothing);
    expect(await rowsLeft(kv)).toBe(0);
    for (const { value } of txn.mock.settledResults) {
      const results: TxnResult['results'] = value.results;
      expect(results.reduce((sum, one) => sum + (one.kind === 'delete' ? one.deleted : 0), 0)).toBeLessThan(1.1 * most);
    }
  }));

it('spares many files in few transactions', () =>
  withFiles(async (served) => {
    const stored = await storeAlike(served, 100);
    const rules = { ...served.deps.rules, keepRuleOf: () => ({ withinSeconds: 60 }) };
    const files = new NamedFiles({ ...served.deps, rules });
    const txn = vi.spyOn(served.deps.kv, 'txn');
    await Promise.all(stored.map(({ fileId }) => files.delete(fileId)));
    expect(txn.mock.calls.length).toBeLessThanOrEqual(5);
    const again = await Promise.all(stored.map(({ name }) => files.upload(name, Buffer.from('again'))));
    expect(new Set(again.map(({ version }) => version))).toEqual(new Set([2]));
  }));

it('leaves the rest of an interrupted purge to the sweep, and not to a restore', () =>
  withFiles(async (served) => {
    const [{ files, deps }, [stored]] = [served, await storeAlike(served, 1)];
    await fill(deps.kv, stored!.fileId, metadataLimits.kvPageCountMax + 1);
    await files.delete(stored!.fileId);
    const commit = deps.kv.txn.bind(deps.kv);
    vi.spyOn(deps.kv, 'txn')
      .mockImplementationOnce(commit)
      .mockRejectedValueOnce(new CairnError('unavailable', 'no leader'));
    await expect(files.deleted.purgeNamed(stored!.name)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(files.restoreDeleted(stored!.name, undefined, {})).rejects.toMatchObject({ code: 'not_found' });
    await files.deleted.purgeUntil(deps.clock.now());
    expect(await deps.kv.count(prefixRange(fileKeys.allVersions()))).toBe(0);
  }));

/** Duplicates a file's only version directly in the metadata, which is faster than uploading. */
async function fill(kv: KvStore, fileId: string, versions: number): Promise<void> {
  const first = decodeFileRow((await kv.get(fileKeys.byId(fileId)))!.value);
  const [chunks, bytes] = [first.chunks * versions, first.bytes * versions];
  const row = encodeFileRow({ ...first, latest: { ...first.latest, version: versions }, versions, chunks, bytes });
  const { key, counts } = await readCounts(kv, fileId);
  const more = { files: 0, versions: versions - 1, chunks: chunks - first.chunks, bytes: bytes - first.bytes };
  const writer = new TxnWriter(kv);
  const put = (key: Uint8Array, value: Uint8Array) => writer.add({ kind: 'put', key, value });
  await put(fileKeys.byId(fileId), row);
  await put(fileKeys.byName(first.name), row);
  await put(key, encodeCounts(sumCounts(counts, more)));
  for (let version = 2; version <= versions; version++) {
    await put(fileKeys.version(fileId, version), encodeVersionRow({ ...first.latest, version }));
  }
  await writer.end();
}

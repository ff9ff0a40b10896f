import { expect, it } from 'vitest';
import { fileLimits } from '../../../src/base/limits/file.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { filesMovedPerTxnCountMax } from '../../../src/names/file/file-mover.js';
import { NamedFiles } from '../../../src/names/file/named-files.js';
import { bytesOf, withFiles } from '../../support/servers/file-service.js';

const put = (files: NamedFiles, ...names: string[]) =>
  Promise.all(names.map((name) => files.upload(name, Buffer.from(name))));
const namesIn = async (files: NamedFiles, prefix = '') =>
  (await files.listAfter({ prefix, after: '', pageSize: 1000 })).items.map(({ name }) => name);
const onMoved = () => {};

/** Runs `other`, as another server might, after the mover has read the files of the transaction with this number. */
function interleaved(kv: KvStore, number: number, other: () => Promise<unknown>): KvStore {
  let count = 0;
  const get: KvStore['get'] = async (key, ...rest) => {
    if (Buffer.from(key).includes('file/count/') && ++count === number) await other();
    return kv.get(key, ...rest);
  };
  return { get, txn: kv.txn.bind(kv), range: kv.range.bind(kv) } as KvStore;
}

it('keeps the id, the versions and the totals, and invalidates cached listings', () =>
  withFiles(async ({ files }) => {
    await put(files, 'a/x');
    const { chunks: _, ...info } = await files.upload('a/x', Buffer.from('second'));
    const counts = await files.counts();
    expect((await files.list({ prefix: 'a/' })).total).toBe(1);
    expect(await files.mover.rename(info.fileId, 'b/y')).toEqual({ ...info, name: 'b/y', namedAt: expect.any(Number) });
    expect(await files.findByName('b/y')).toEqual(await files.mover.rename(info.fileId, 'b/y'));
    expect(await files.list({ prefix: 'a/' })).toMatchObject({ total: 0, items: [] });
    expect(await files.counts()).toEqual(counts);
    expect(`${await bytesOf((await files.open(info.fileId, { version: 1 })).bytes())}`).toBe('a/x');
    await files.delete(info.fileId);
    expect(await namesIn(files)).toEqual([]);
  }));

it('neither loses a concurrent version nor revives a deleted file', () =>
  withFiles(async ({ files, deps }) => {
    const { fileId } = await files.upload('a', Buffer.from('first'));
    const racing = (other: () => Promise<unknown>) => new NamedFiles({ ...deps, kv: interleaved(deps.kv, 1, other) });
    expect(await racing(() => put(files, 'a')).mover.rename(fileId, 'b')).toMatchObject({ version: 2 });
    await expect(racing(() => put(files, 'c')).mover.rename(fileId, 'c')).rejects.toMatchObject({
      code: 'already_exists',
    });
    await expect(racing(() => files.delete(fileId)).mover.rename(fileId, 'd')).rejects.toMatchObject({
      code: 'not_found',
    });
    expect(await namesIn(files)).toEqual(['c']);
  }));

it.each([
  ['folder', 'already_exists'],
  ['folder/file/x', 'already_exists'],
  ['folder/..', 'invalid_argument'],
  ['folder//x', 'invalid_argument'],
])('refuses the name %s, which is no usable path', (name, code) =>
  withFiles(async ({ files }) => {
    const [moved] = await put(files, 'x', 'folder/file');
    await expect(files.mover.rename(moved!.fileId, name)).rejects.toMatchObject({ code });
  }),
);

it('refuses a folder before it moves any file', () =>
  withFiles(async ({ files }) => {
    await put(files, ...Array.from({ length: filesMovedPerTxnCountMax }, (_, i) => `a/${i}`), 'a/a/z', 'b/a/z');
    const before = await namesIn(files);
    for (const [from, to, code] of [
      ['a/', 'b/', 'already_exists'],
      ['a/', 'a/sub/', 'invalid_argument'],
      ['a/', '', 'invalid_argument'],
      ['a', 'c/', 'invalid_argument'],
      ['a/', `${'x'.repeat(fileLimits.fileNameBytesMax - 3)}/`, 'invalid_argument'],
      ['a/', 'b/a/z/', 'already_exists'],
      ['a/', '../c/', 'invalid_argument'],
      ['none/', 'c/', 'not_found'],
    ] as const) {
      await expect(files.mover.moveFolder({ from, to, onMoved }), to).rejects.toMatchObject({ code });
    }
    expect(await namesIn(files)).toEqual(before);
  }));

it.each([
  ['a/x', 'b/x/y'],
  ['a/x/y', 'b/x'],
])('refuses to merge %s into the folder of %s', (...names) =>
  withFiles(async ({ files }) => {
    await put(files, ...names);
    await expect(files.mover.moveFolder({ from: 'a/', to: 'b/', onMoved })).rejects.toMatchObject({
      code: 'already_exists',
    });
    expect(await namesIn(files)).toEqual(names);
  }),
);

it('counts what has moved before a failure, and moves the rest when repeated', () =>
  withFiles(async ({ files, deps }) => {
    await put(files, ...Array.from({ length: 100 }, (_, i) => `a/${100 + i}`), 'ab');
    const racing = new NamedFiles({ ...deps, kv: interleaved(deps.kv, 2, () => put(files, 'b/150')) });
    let moved = 0;
    const move = { from: 'a/', to: 'b/', onMoved: (count: number) => (moved += count) };
    await expect(racing.mover.moveFolder(move)).rejects.toMatchObject({ code: 'already_exists' });
    expect([moved, (await namesIn(files, 'a/')).length]).toEqual([40, 60]);
    await files.delete((await files.findByName('b/150'))!.fileId);
    await files.mover.moveFolder(move);
    expect([moved, (await namesIn(files, 'b/')).length, await namesIn(files, 'a')]).toEqual([100, 100, ['ab']]);
  }));

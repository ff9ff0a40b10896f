import { expect, it, onTestFinished, vi } from 'vitest';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { inBatches } from '../../../../src/base/async/in-batches.js';
import { prefixRange } from '../../../../src/meta/keys.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { UploadIndex } from '../../../../src/names/file/session/upload-index.js';
import { type UploadQuery, UploadSessions } from '../../../../src/names/file/session/upload-sessions.js';
import { putUpload } from '../../../../src/names/file/session/upload-writer.js';
import { slicesOf } from '../../../../src/names/file/upload-file.js';
import { type UploadRow, uploadKeys } from '../../../../src/names/file/upload-rows.js';
import { countNamedBytes } from '../../../../src/names/namespace/named-bytes.js';
import { testDirectory } from '../../../support/servers/tiers.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { MemoryStaging } from '../../../support/stores/memory-staging.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';
import { noWriteHooks } from '../../../support/stores/no-hooks.js';
import { withoutDeletions } from '../../../support/stores/without-deletions.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

async function start() {
  const kv = await LevelKv.open({ directory: await testDirectory(), nodeId: 'test' });
  onTestFinished(() => kv.close());
  const [clock, index] = [new ManualClock(), new UploadIndex(kv)];
  const sessions = new UploadSessions({
    ...noWriteHooks,
    store: new MemoryStore(),
    retention: withoutDeletions(kv),
    staging: new MemoryStaging(),
    chunking: { kind: 'fixed', chunkBytes: 4096 },
    budget: new ByteBudget(64 << 20),
    isShared: () => false,
    random: seededRandom(1),
    index,
    kv,
    clock,
  });
  let lastId = 0;
  const rowOf = (name: string) => ({ name, uploadId: `u_${`${++lastId}`.padStart(32, '0')}`, offset: 0 }) as UploadRow;
  return {
    kv,
    clock,
    index,
    sessions,
    async addAsOlderRelease(names: readonly string[]) {
      for await (const rows of inBatches(names.map(rowOf), 128)) await kv.txn({ success: rows.map(putUpload) });
    },
    names: async (query: UploadQuery) => (await sessions.list(query)).items.map(({ name }) => name).sort(),
    entryCount: () => kv.count(prefixRange(uploadKeys.entries())),
  };
}

it.each([100, 10_000])(
  "reads two rows for a file's session, a listing or a quota, among %i sessions",
  async (count) => {
    const { kv, clock, index, sessions, addAsOlderRelease, names } = await start();
    await addAsOlderRelease(Array.from({ length: count }, (_, at) => `users/${at}/photo`));
    await sessions.sweep();
    await sessions.create('users/ann/photo', 5000);
    const [get, range] = [vi.spyOn(kv, 'get'), vi.spyOn(kv, 'range')];
    const readRows = () =>
      range.mock.settledResults.reduce((sum, { value }) => sum + value.items.length, get.mock.calls.length);
    expect([await names({ name: 'users/7/photo' }), readRows()]).toEqual([['users/7/photo'], 2]);
    expect([await names({ within: ['users/ann'] }), readRows()]).toEqual([['users/ann/photo'], 4]);
    expect([(await countNamedBytes(kv, clock, index, 'users/ann')).bytes, readRows()]).toEqual([5000, 6]);
  },
);

it.each([false, true])('tells similar names apart, and obeys the namespaces; by the index: %s', async (isRepaired) => {
  const { sessions, names } = await start();
  if (isRepaired) await sessions.sweep();
  for (const name of ['a', 'a/', 'a/b', 'a.b', 'ab', 'ü']) await sessions.create(name, 1);
  expect(await names({ name: 'a' })).toEqual(['a']);
  expect(await names({ name: 'ab', within: ['a'] })).toEqual([]);
  expect(await names({ within: ['a', 'ü'] })).toEqual(['a', 'a/', 'a/b', 'ü']);
  expect(await sessions.list({ within: ['a'], page: 2, pageSize: 1 })).toMatchObject({ items: [{}], total: 3 });
});

it('lists first the latest session of a file that has bytes, and deletes entries with their sessions', async () => {
  const { clock, sessions, entryCount } = await start();
  const ids: string[] = [];
  for (const bytes of [1, 1, 0]) {
    clock.advance(1);
    ids.push((await sessions.create('a', 1)).uploadId);
    await sessions.append(ids.at(-1)!, 0, slicesOf(new Uint8Array(bytes)));
  }
  expect((await sessions.list({ name: 'a' })).items.map(({ uploadId }) => ids.indexOf(uploadId))).toEqual([1, 0, 2]);
  await sessions.complete(ids[0]!);
  await sessions.abort(ids[1]!);
  expect(await entryCount()).toBe(1);
});

it('finds a session without an entry before and after a repair, and drops an entry without a session', async () => {
  const { kv, sessions, addAsOlderRelease, names, entryCount } = await start();
  await addAsOlderRelease(['old']);
  expect(await names({ name: 'old' })).toEqual(['old']);
  await sessions.sweep();
  expect(await names({ name: 'old' })).toEqual(['old']);
  await kv.txn({ success: [{ kind: 'delete', range: prefixRange(uploadKeys.sessions()) }] });
  expect([await names({ name: 'old' }), await entryCount()]).toEqual([[], 1]);
  await sessions.sweep();
  expect(await entryCount()).toBe(0);
});

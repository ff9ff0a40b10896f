// The change token differs after every change that a backup would contain.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { backupCountKey } from '../../src/backup/backup-count.js';
import { ChangeToken } from '../../src/backup/change-token.js';
import { metadataLimits } from '../../src/base/limits/metadata.js';
import { systemRandom } from '../../src/base/random.js';
import { textKey } from '../../src/meta/keys.js';
import { dataKinds } from '../../src/server/data-kinds.js';
import { openMemoryKv } from '../support/servers/retained.js';
import { ManualClock } from '../support/time/manual-clock.js';

async function start() {
  const [kv, clock] = [await openMemoryKv(), new ManualClock()];
  const store = { generation: '1' as string | undefined };
  const storeGeneration = () => store.generation;
  const token = new ChangeToken({ kv, clock, kinds: dataKinds, random: systemRandom, storeGeneration });
  const put = (key: string) => kv.txn({ success: [{ kind: 'put', key: textKey(key), value: textKey('1') }] });
  await put('row');
  return { kv, clock, store, token, put };
}

it.each<[string, (started: Awaited<ReturnType<typeof start>>) => unknown]>([
  ['a change of the store', ({ store }) => Object.assign(store, { generation: '2' })],
  ['the conversion to a cluster', ({ store }) => Object.assign(store, { generation: undefined })],
  ['an overwritten row', ({ put }) => put('row').then(() => put('retain/epoch'))],
  ['a deleted row', ({ kv }) => kv.txn({ success: [{ kind: 'delete', range: { start: textKey('row') } }] })],
  ['a new backup counter', ({ put }) => put(backupCountKey)],
  ['a change whose history is compacted', async ({ kv, put }) => kv.compact((await put('row')).revision)],
])('differs after %s', async (_name, change) => {
  const started = await start();
  const before = await started.token.current();
  await change(started);
  expect(await started.token.current()).not.toBe(before);
});

it('survives server state, later backups and regular compactions', async () => {
  const { kv, clock, token, put } = await start();
  await put(backupCountKey);
  const before = await token.current();
  for (const key of ['retain/epoch', backupCountKey]) {
    const { revision } = await put(key);
    clock.advance(metadataLimits.kvHistoryMilliseconds);
    // The check reads only memory.
    await nextTurn();
    await kv.compact(revision);
  }
  expect(before).toBeDefined();
  expect(await token.current()).toBe(before);
  token.close();
  expect(clock.waiting).toBe(0);
});

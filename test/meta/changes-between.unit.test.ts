import { expect, it } from 'vitest';
import { CairnError } from '../../src/base/errors.js';
import { changesBetween } from '../../src/meta/changes-between.js';
import { textKey } from '../../src/meta/keys.js';
import type { KvEvent, KvStore } from '../../src/meta/kv.js';
import { KvState } from '../../src/meta/kv-state.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import { all } from '../support/content/trees.js';
import { MemoryRowDb } from '../support/metadata/memory-row-db.js';
import { ManualClock } from '../support/time/manual-clock.js';

const nameOf = (event: KvEvent) => Buffer.from(event.kind === 'put' ? event.item.key : event.key).toString();

async function begin() {
  const clock = new ManualClock();
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'test');
  const put = async (key: string) =>
    (await kv.txn({ success: [{ kind: 'put', key: textKey(key), value: textKey('') }] })).revision;
  return { clock, kv, put };
}

it('yields the changes between two revisions, and ends', async () => {
  const { clock, kv, put } = await begin();
  await put('a');
  const from = await put('b');
  const to = await put('c');
  await put('d');
  const changes = await all(changesBetween(kv, clock, from, to));
  expect(changes.flatMap(({ events }) => events.map(nameOf))).toEqual(['b', 'c']);
  expect(clock.waiting).toBe(0);
});

it('writes a key if the last revision belongs to another application', async () => {
  const { clock, kv, put } = await begin();
  const from = await put('a');
  const to = await put('theirs');
  const shared: Pick<KvStore, 'watch' | 'txn'> = {
    txn: (txn) => kv.txn(txn),
    // As in an etcd that other applications also write to.
    async *watch(...args) {
      for await (const batch of kv.watch(...args)) if (batch.revision !== to) yield batch;
    },
  };
  const changes = all(changesBetween(shared, clock, from, to));
  await expect.poll(() => clock.waiting).toBe(1);
  clock.advance(1000);
  expect((await changes).flatMap(({ events }) => events.map(nameOf))).toEqual(['a', 'retain/seen']);
});

it('fails if the store goes down before the last change has arrived', async () => {
  const { clock, kv, put } = await begin();
  const from = await put('a');
  const outage = new CairnError('unavailable', 'the database is down');
  const down = { txn: () => Promise.reject(outage), watch: kv.watch.bind(kv) };
  const changes = all(changesBetween(down, clock, from, from + 1));
  await expect.poll(() => clock.waiting).toBe(1);
  clock.advance(1000);
  await expect(changes).rejects.toBe(outage);
});

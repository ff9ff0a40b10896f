// Named trees over in-memory metadata, with a fake clock.

import { hash } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { noWriteRules } from '../../../src/base/names/namespace.js';
import { systemRandom } from '../../../src/base/random.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { deletedNamesPerShardCountMax } from '../../../src/names/tree/deleted-names.js';
import { treeNameKeys } from '../../../src/names/tree/tree-name-rows.js';
import { type NewNamedTree, TreeNames } from '../../../src/names/tree/tree-names.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { noWriteHooks } from '../../support/stores/no-hooks.js';
import { withoutDeletions } from '../../support/stores/without-deletions.js';
import { ManualClock } from '../../support/time/manual-clock.js';

/** A blob check that always passes. */
class Names extends TreeNames {
  override set(added: NewNamedTree, look = async () => {}) {
    return super.set(added, look);
  }
}

/** These tests store no blobs. */
const store = new MemoryStore();
const day = 24 * 3600 * 1000;
const treeOf = (content: string) => hashBytes(Buffer.from(content));
const added = (name: string, content: string) => ({
  name,
  tree: treeOf(content),
  host: 'laptop',
  itemCount: 1,
  fileBytes: content.length,
});

async function begin(at = '2026-01-05T10:00:00Z') {
  const clock = new ManualClock();
  clock.advance(Date.parse(at) - clock.now());
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'test');
  const names = new Names({ ...noWriteHooks, store, retention: withoutDeletions(kv), kv, clock, random: systemRandom });
  return { clock, kv, names };
}

/** By the second segment of their keys. */
async function countRows(kv: LevelKv): Promise<Record<string, number>> {
  const { items } = await kv.range(prefixRange(textKey('tree/')));
  const groups = Object.groupBy(items, ({ key }) => Buffer.from(key).toString().split('/')[1]!);
  return Object.fromEntries(Object.entries(groups).map(([kind, rows]) => [kind, rows!.length]));
}

it('finds versions by number and by day', async () => {
  const { clock, names } = await begin();
  await names.set(added('docs', 'a'));
  clock.advance(2 * day);
  await names.set(added('docs', 'b'));
  await names.set(added('docs', 'c'));
  await names.set(added('other', 'd'));
  const versionOf = async (text: string) => (await names.find(text)).version;
  expect(await names.find('docs')).toMatchObject({ ...added('docs', 'c'), version: 3, storedAt: clock.now() });
  expect(await versionOf('docs@2')).toBe(2);
  expect(await versionOf('docs@2026-01-05')).toBe(1);
  expect(await versionOf('docs@2026-01-06')).toBe(1);
  expect(await versionOf('docs@2026-01-07')).toBe(3);
  expect(await versionOf('docs@2030-12-31')).toBe(3);
  for (const absent of ['doc', 'docs@4', 'docs@2026-01-04']) {
    await expect(names.find(absent), absent).rejects.toMatchObject({ code: 'not_found' });
  }
});

it.each([400, -400])('finds the other versions by day after a clock was off by %i days once', async (offset) => {
  const { clock, kv } = await begin('2026-01-05T10:00:00Z');
  for (const [index, days] of [0, offset, 2].entries()) {
    const shifted = { ...systemClock, now: () => clock.now() + days * day };
    const names = new Names({
      ...noWriteHooks,
      store,
      retention: withoutDeletions(kv),
      kv,
      clock: shifted,
      random: systemRandom,
    });
    await names.set(added('docs', `${index}`));
    expect((await names.find('docs@2026-01-05')).version).toBe(1);
    if (index === 2) expect((await names.find('docs@2026-01-07')).version).toBe(3);
  }
});

it('scans the versions for a date only once for each state of the name', async () => {
  const { kv, names } = await begin();
  for (const content of ['a', 'b', 'c']) await names.set(added('docs', content));
  const versionOfDay = async () => (await names.find('docs@2026-01-05')).version;
  expect(await versionOfDay()).toBe(3);
  const scanning = vi.spyOn(kv, 'range');
  expect(await versionOfDay()).toBe(3);
  expect(scanning).not.toHaveBeenCalled();
  await names.remove('docs@3');
  expect(await versionOfDay()).toBe(2);
});

it('assigns a version stored at midnight to the new day', async () => {
  const { names } = await begin('2026-01-05T00:00:00Z');
  await names.set(added('docs', 'a'));
  expect((await names.find('docs@2026-01-05')).version).toBe(1);
  await expect(names.find('docs@2026-01-04')).rejects.toMatchObject({ code: 'not_found' });
});

it.each([
  ['nothing', ''],
  ['a digest', 'f'.repeat(64)],
  ['a digest with its prefix', `blake3:${'F'.repeat(64)}`],
  ['what wants to be a digest', 'blake3:ea8f'],
  ['a relative path', './a'],
  ['a line break', 'a\nb'],
  ['letters that turn others round', 'a\u202eb'],
  ['half of a character', 'a\ud800'],
  ['a space at its end', 'docs '],
  ['a long text', 'ä'.repeat(128)],
  ['a version that is no number', 'docs@x'],
  ['version 0', 'docs@0'],
  ['a day that no month has', 'docs@2026-02-30'],
  ['a day without its zeros', 'docs@2026-1-5'],
])('refuses %s', async (_, name) => {
  const { names } = await begin();
  await expect(names.find(name)).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(names.set(added(name, 'a'))).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await names.count()).toBe(0);
});

it('takes any other text as a name', async () => {
  const { names } = await begin();
  const texts = ['<script>', 'Müller & Söhne', '..', '𝄞', '%2F', 'f'.repeat(63), 'ä'.repeat(127)];
  for (const text of texts) await names.set(added(text, text));
  for (const text of texts) expect((await names.find(text)).tree).toEqual(treeOf(text));
  expect((await names.list({ limit: 100 })).map(({ name }) => name)).toEqual([...texts].sort(byBytes));
});

const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));

it('adds no version if the newest is the same tree', async () => {
  const { clock, names } = await begin();
  const first = await names.set(added('docs', 'a'));
  clock.advance(day);
  expect(await names.set({ ...added('docs', 'a'), host: 'other' })).toEqual(first);
  await names.set(added('docs', 'b'));
  expect((await names.set(added('docs', 'a'))).version).toBe(3);
});

it('lets only one of two writers that expect the same version succeed', async () => {
  const { kv } = await begin();
  const [names, elsewhere] = [kv, kv].map(
    (each) =>
      new Names({
        ...noWriteHooks,
        store,
        retention: withoutDeletions(each),
        kv: each,
        clock: systemClock,
        random: systemRandom,
      }),
  );
  for (let expectedVersion = 0; expectedVersion < 20; expectedVersion++) {
    const outcomes = await Promise.allSettled(
      [names!, elsewhere!].map((each, i) => each.set({ ...added('docs', `${expectedVersion} ${i}`), expectedVersion })),
    );
    expect(outcomes.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    const refused = outcomes.find((outcome) => outcome.status === 'rejected');
    expect(refused?.reason).toMatchObject({ code: 'failed_precondition' });
  }
  expect(await names!.countVersions('docs')).toBe(20);
});

it('loses no version under concurrent writes', async () => {
  const { kv } = await begin();
  const names = new Names({
    ...noWriteHooks,
    store,
    retention: withoutDeletions(kv),
    kv,
    clock: systemClock,
    random: systemRandom,
  });
  await Promise.all(Array.from({ length: 8 }, (_, i) => names.set(added('docs', `${i}`))));
  const versions = await names.versions('docs', { limit: 100 });
  expect(versions.map(({ version }) => version)).toEqual([8, 7, 6, 5, 4, 3, 2, 1]);
  expect((await names.versions('docs', { limit: 2, before: 4 })).map(({ version }) => version)).toEqual([3, 2]);
});

it('removes a version, and does not reuse its number', async () => {
  const { names } = await begin();
  for (const content of ['a', 'b', 'c', 'd']) await names.set(added('docs', content));
  await names.remove('docs@2');
  expect((await names.find('docs')).version).toBe(4);
  await names.remove('docs@4');
  expect(await names.find('docs')).toMatchObject({ version: 3, tree: treeOf('c') });
  expect((await names.set(added('docs', 'e'))).version).toBe(5);
  await expect(names.remove('docs@4')).rejects.toMatchObject({ code: 'not_found' });
  await expect(names.remove('docs@2026-01-05')).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await names.countVersions('docs')).toBe(3);
});

it('removes a name with its last version, or with all of them', async () => {
  const { kv, names } = await begin();
  await names.set(added('a', 'a'));
  await names.remove('a@1');
  for (const content of ['a', 'b']) await names.set(added('b', content));
  await names.set(added('bb', 'c'));
  await names.remove('b');
  expect((await names.list({ limit: 100 })).map(({ name }) => name)).toEqual(['bb']);
  expect(await countRows(kv)).toEqual({ name: 1, version: 1, deleted: 2 });
  await expect(names.remove('b')).rejects.toMatchObject({ code: 'not_found' });
});

it('removes a name with more versions than fit in one transaction', async () => {
  const { kv, names } = await begin();
  await names.set(added('docs', 'a'));
  const { value } = (await kv.get(textKey('tree/name/docs')))!;
  // Simulate that many stored versions.
  const last = 2 * metadataLimits.kvDeletedCountMax + 5;
  const row = { ...JSON.parse(Buffer.from(value).toString()), last };
  await kv.txn({ success: [{ kind: 'put', key: textKey('tree/name/docs'), value: textKey(JSON.stringify(row)) }] });
  await names.set(added('docs', 'b'));
  await names.remove('docs');
  expect(await countRows(kv)).toEqual({ deleted: 1 });
});

it('prunes versions by rule without changing lookups by date', async () => {
  const { clock, names } = await begin('2026-01-01T10:00:00Z');
  for (let i = 0; i < 12; i++) {
    await names.set(added('docs', `${i}`));
    clock.advance(day / 2);
  }
  await names.set(added('other', 'a'));
  const days = ['2026-01-05', '2026-01-06', '2026-01-07'];
  const found = () => Promise.all(days.map(async (each) => (await names.find(`docs@${each}`)).tree));
  const before = await found();
  const rule = { last: 1, daily: 3 };
  const pruned = await names.prune('docs', rule, { isDryRun: true });
  expect(await names.countVersions('docs')).toBe(12);
  expect(await names.prune('docs', rule)).toEqual(pruned);
  const left = (await names.versions('docs', { limit: 100 })).map(({ version }) => version);
  expect([...left, ...pruned.map(({ version }) => version)].sort((a, b) => b - a)).toEqual(
    Array.from({ length: 12 }, (_, i) => 12 - i),
  );
  expect(left).toHaveLength(3);
  expect(await found()).toEqual(before);
  expect(await names.prune('docs', rule)).toEqual([]);
  expect((await names.set(added('docs', 'new'))).version).toBe(13);
});

it('prunes nothing without a rule, or without the name', async () => {
  const { names } = await begin();
  for (const content of ['a', 'b']) await names.set(added('docs', content));
  await expect(names.prune('docs', {})).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(names.prune('doc', { last: 1 })).rejects.toMatchObject({ code: 'not_found' });
  expect(await names.countVersions('docs')).toBe(2);
});

it('always keeps one version under concurrent prunes and removals', async () => {
  const { kv } = await begin();
  const names = new Names({
    ...noWriteHooks,
    store,
    retention: withoutDeletions(kv),
    kv,
    clock: systemClock,
    random: systemRandom,
  });
  for (let i = 0; i < 10; i++) await names.set(added('docs', `${i}`));
  await Promise.all([
    names.prune('docs', { last: 1 }),
    ...[10, 9, 8].map((version) => names.remove(`docs@${version}`).catch(() => {})),
  ]);
  const versions = await names.versions('docs', { limit: 100 }).catch(() => []);
  if (versions.length > 0) expect({ ...(await names.find('docs')), namedAt: undefined }).toEqual(versions[0]);
  else expect(await names.count()).toBe(0);
});

it('changes the omissions of a version only if the caller gives some, and the name is not write-once', async () => {
  const { clock, kv, names } = await begin();
  const omissions = { patterns: ['.git'], paths: ['link'], incomplete: true };
  await names.set({ ...added('docs', 'a'), omissions });
  expect(await names.set(added('docs', 'a'))).toMatchObject({ omissions });
  const complete = { ...added('docs', 'a'), omissions: { patterns: [], paths: [], incomplete: false } };
  const rules = { ...noWriteRules, isWriteOnce: () => true };
  const writeOnce = new Names({
    ...noWriteHooks,
    store,
    retention: withoutDeletions(kv),
    kv,
    clock,
    random: systemRandom,
    rules,
  });
  expect(await writeOnce.set(complete)).toMatchObject({ omissions });
  expect(await names.set(complete)).toMatchObject({ version: 1, omissions: { ...omissions, incomplete: false } });
});

describe('a reference', () => {
  /** Stores a version of `ds` at noon of each day. */
  async function history(...days: string[]) {
    const { clock, kv, names } = await begin('2031-01-01T00:00:00Z');
    const goTo = (date: string) => clock.advance(Date.parse(`2031-${date}T12:00:00Z`) - clock.now());
    let count = 0;
    const store = async (date: string) => {
      goTo(date);
      await names.set(added('ds', `${++count}`));
    };
    for (const date of days) await store(date);
    /** The version's number, or else the error's reason or code. */
    const outcome = (which: string | number) =>
      names.find(`ds@${typeof which === 'number' ? which : `2031-${which}`}`).then(
        ({ version }) => version,
        (error) => error.reason ?? error.code,
      );
    const outcomes = (...all: (string | number)[]) => Promise.all(all.map(outcome));
    return { clock, kv, names, goTo, store, outcomes };
  }
  const gone = 'version_removed';

  it('fails in the gap that a prune has left, and names the neighbors', async () => {
    const { names, outcomes } = await history('01-20', '02-10', '02-25');
    await names.prune('ds', { monthly: 12 });
    expect(await outcomes('01-19', '01-20', '01-31', '02-09')).toEqual(['not_found', 1, 1, 1]);
    expect(await outcomes('02-10', '02-24', '02-25', '02-28')).toEqual([gone, gone, 3, 3]);
    expect(await outcomes(1, 2, 3, 4)).toEqual([1, gone, 3, 'not_found']);
    for (const text of ['ds@2', 'ds@2031-02-15'])
      await expect(names.find(text)).rejects.toThrow('removed; ds@1 (2031-01-20) and ds@3 (2031-02-25) exist');
    expect((await names.find('ds@2031-02-15', 'older')).version).toBe(1);
    await names.remove('ds@1');
    expect(await outcomes('01-20', 1)).toEqual([gone, gone]);
  });

  it('resolves on each day under a daily rule, also without a version of its own', async () => {
    const { names, outcomes } = await history('01-02', '01-02', '01-05', '01-05', '01-06', '01-06');
    await names.prune('ds', { daily: 30 });
    expect(await outcomes('01-02', '01-03', '01-04', '01-05', '01-06', '01-07')).toEqual([2, 2, 2, 4, 6, 6]);
  });

  it('resolves only on the day of the version in a gap that has no time', async () => {
    const { kv, names, outcomes } = await history('01-02', '01-05', '01-08', '01-11');
    await kv.txn({ success: [{ kind: 'delete', range: { start: treeNameKeys.version('ds', 2) } }] });
    await names.remove('ds@3');
    expect(await outcomes('01-02', '01-03', '01-06', '01-09', '01-11')).toEqual([1, gone, gone, gone, 4]);
  });

  it('gives a version again from the day on which the removal of a later one made it the latest', async () => {
    const { names, goTo, store, outcomes } = await history('01-02', '01-05');
    goTo('01-08');
    await names.remove('ds@2');
    const days = ['01-04', '01-05', '01-07', '01-08', '01-10'];
    expect(await outcomes(...days)).toEqual([1, gone, gone, 1, 1]);
    await store('01-11');
    expect(await outcomes(...days, '01-11')).toEqual([1, gone, gone, 1, 1, 3]);
  });

  it.each(['ds', 'ds@1'])('is not used again after the removal of %s has deleted the name', async (text) => {
    const { names, store, outcomes } = await history('01-02');
    await names.remove(text);
    expect([await names.count(), await outcomes(1, '01-02')]).toEqual([0, ['tree_deleted', 'tree_deleted']]);
    await store('01-05');
    expect(await outcomes(1, 2, '01-02', '01-05')).toEqual(['tree_deleted', 2, gone, 2]);
    await store('01-06');
    await names.prune('ds', { last: 1 });
    expect(await outcomes(1, 2)).toEqual(['tree_deleted', gone]);
    await names.remove('ds');
    expect((await names.set({ ...added('ds', 'new'), expectedVersion: 0 })).version).toBe(4);
  });

  it('is not used again by a write during which the name was created and deleted', async () => {
    const { clock, kv } = await history();
    const open = (rules = noWriteRules) =>
      new Names({ store, retention: withoutDeletions(kv), kv, clock, random: systemRandom, rules });
    const charge = vi.fn(noWriteRules.charge).mockImplementationOnce(async (_name, _bytes, commit) => {
      await open().set(added('ds', 'other'));
      await open().remove('ds');
      return commit();
    });
    const setting = open({ ...noWriteRules, charge: charge as typeof noWriteRules.charge }).set(added('ds', 'mine'));
    const timer = setInterval(() => clock.advance(1000), 1);
    expect((await setting.finally(() => clearInterval(timer))).version).toBe(2);
  });

  it('keeps a limited number of counters, and forgets the oldest', async () => {
    const { kv, names } = await begin();
    const shard: string[] = [];
    for (let at = 0; shard.length <= deletedNamesPerShardCountMax; at++)
      if (hash('sha256', `n${at}`).startsWith('000')) shard.push(`n${at}`);
    for (const name of shard) {
      await names.set(added(name, 'a'));
      await names.remove(name);
    }
    expect(await countRows(kv)).toEqual({ deleted: deletedNamesPerShardCountMax });
    expect((await names.set(added(shard[0]!, 'b'))).version).toBe(1);
    expect((await names.set(added(shard[1]!, 'b'))).version).toBe(2);
  });

  itRandom('never changes its content once its day has ended', 10, async (random) => {
    const { clock, names } = await history();
    clock.advance(day / 8);
    const seen = new Map<string, unknown>();
    for (let step = 0; step < 40; step++) {
      const latest = (await names.find('ds').catch(() => undefined))?.version;
      if (latest === undefined || random.chance(0.6)) await names.set(added('ds', `${step}`));
      else if (random.chance(0.3)) await names.prune('ds', random.pick([{ last: 3 }, { daily: 3 }, { weekly: 9 }]));
      else if (random.chance(0.1)) await names.remove('ds');
      else await names.remove(`ds@${Math.max(1, latest - random.below(4))}`).catch(() => {});
      const current = await names.find('ds').catch(() => undefined);
      if (current) seen.set(`ds@${current.version}`, seen.get(`ds@${current.version}`) ?? current.tree);
      for (let quarters = random.between(1, 8); quarters > 0; quarters--) {
        const today = () => `ds@${new Date(clock.now()).toISOString().slice(0, 10)}`;
        const text = today();
        clock.advance(day / 4);
        if (today() === text) continue;
        seen.set(text, current?.tree);
        expect((await names.find(text).catch(() => undefined))?.tree, text).toEqual(current?.tree);
      }
      for (const [text, tree] of seen) {
        const found = await names.find(text).catch(() => undefined);
        if (found) expect(found.tree, text).toEqual(tree);
      }
    }
  });
});

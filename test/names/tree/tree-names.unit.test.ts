// Named trees over in-memory metadata, with a fake clock.

import { expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { noWriteRules } from '../../../src/base/names/namespace.js';
import { systemRandom } from '../../../src/base/random.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { textKey } from '../../../src/meta/keys.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { type NewNamedTree, TreeNames } from '../../../src/names/tree/tree-names.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';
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
  expect(await kv.count({ start: textKey('tree/'), end: textKey('tree0') })).toBe(2);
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
  expect(await kv.count({ start: textKey('tree/'), end: textKey('tree0') })).toBe(0);
});

it('prunes versions by rule without changing lookups by date', async () => {
  const { clock, names } = await begin('2026-01-01T10:00:00Z');
  for (let i = 0; i < 12; i++) {
    await names.set(added('docs', `${i}`));
    clock.advance(day / 2);
  }
  await names.set(added('other', 'a'));
  const days = ['2026-01-05', '2026-01-06', '2026-01-07'];
  const found = () => Promise.all(days.map((each) => names.find(`docs@${each}`)));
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

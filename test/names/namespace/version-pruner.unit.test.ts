// Keep rules with files, trees and quotas, over metadata in memory and a clock that the test moves.

import { describe, expect, it, onTestFinished } from 'vitest';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { type KeepRule, retentionFilter } from '../../../src/base/names/keep-rule.js';
import { keepRuleIn, type NamespaceSettings } from '../../../src/base/names/namespace.js';
import { systemRandom } from '../../../src/base/random.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { fileKeys } from '../../../src/names/file/file-rows.js';
import { NamedFiles } from '../../../src/names/file/named-files.js';
import { UploadIndex } from '../../../src/names/file/session/upload-index.js';
import { NameQuotas } from '../../../src/names/namespace/name-quotas.js';
import { countNamedBytes } from '../../../src/names/namespace/named-bytes.js';
import { VersionPruner } from '../../../src/names/namespace/version-pruner.js';
import { TreeNames } from '../../../src/names/tree/tree-names.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { chunking } from '../../support/servers/file-service.js';
import { itRandom } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { withoutDeletions } from '../../support/stores/without-deletions.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';
import { tasksOn } from '../../support/time/tasks.js';

const hour = 3600 * 1000;
const day = 24 * hour;
const size = 2000;

/** The pruner runs only when the test or a quota asks for it. */
async function begin(...all: NamespaceSettings[]) {
  const [manual, skew] = [new ManualClock(), { own: 0, earliest: 0 }];
  const { now } = manual;
  const clock = Object.assign(manual, {
    now: () => now() + skew.own,
    agreed: () => ({ now: now(), earliest: now() + skew.earliest }),
  });
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'test');
  const work = { reads: 0, rows: 0, duringRead: undefined as (() => Promise<unknown>) | undefined };
  const range = kv.range.bind(kv);
  kv.range = async (...args) => {
    const page = await range(...args);
    work.reads++;
    work.rows += page.items.length;
    await work.duringRead?.();
    return page;
  };
  const catalog = {
    all,
    isCurrent: true,
    isWriteOnce: () => false,
    allAfter: (changed: NamespaceSettings) => [changed],
  };
  const rules: NameQuotas = new NameQuotas({
    catalog,
    clock,
    count: (namespace) => countNamedBytes(kv, clock, new UploadIndex(kv), namespace),
    prune: (namespace) => pruner.pruneNow(namespace),
  });
  // Retries after a conflict need no time.
  const hasty = { ...clock, after: (_: number, run: () => void) => clearImmediate.bind(null, setImmediate(run)) };
  const deps = {
    kv,
    clock: hasty,
    rules,
    store: new MemoryStore(),
    retention: withoutDeletions(kv),
    random: systemRandom,
  };
  const files = new NamedFiles({ ...deps, chunking, budget: new ByteBudget(1 << 24), refuseWrites() {} });
  const treeNames = new TreeNames(deps);
  const tasks = tasksOn(clock);
  const pruner = new VersionPruner({
    kv,
    clock,
    catalog,
    files,
    treeNames,
    tasks,
    scansAll: () => false,
    onPruned() {},
  });
  onTestFinished(() => pruner.close());
  const put = async (name: string, count = 1) => {
    for (let i = 1; i < count; i++) await files.upload(name, new Uint8Array(size));
    return files.upload(name, new Uint8Array(size));
  };
  const sync = (name: string, content: unknown, { incomplete = false, isRestored = false } = {}) => {
    const [tree, omissions] = [hashBytes(Buffer.from(`${content}`)), { patterns: [], paths: [], incomplete }];
    return treeNames.set(
      { name, tree, host: '', itemCount: 1, fileBytes: size, omissions, isRestored },
      async () => {},
    );
  };
  const versionsOf = async (name: string) => {
    const file = await files.findByName(name);
    const found = file
      ? (await files.versionsBefore(file.fileId, Infinity, 5000)).items
      : await treeNames.versions(name, { limit: 1000 });
    return found.map(({ version }) => version);
  };
  return { clock, skew, work, rules, files, treeNames, pruner, put, sync, versionsOf };
}

it.each([
  { own: 8 * day, earliest: 0 },
  { own: -8 * day, earliest: 0 },
  { own: 0, earliest: -8 * day },
])('dates and expires versions by the agreed time, with the skew %o', async (wrong) => {
  const { clock, skew, pruner, put, sync, versionsOf } = await begin({
    namespace: 'a',
    keep: { last: 1, withinSeconds: (7 * day) / 1000 },
  });
  const prunedVersions = async () => {
    await pruner.pruneNow('a');
    return [await versionsOf('a/file'), await versionsOf('a/tree')].map(String);
  };
  Object.assign(skew, wrong);
  for (const version of [1, 2]) await Promise.all([put('a/file'), sync('a/tree', version)]);
  expect(await prunedVersions()).toEqual(['2,1', '2,1']);
  skew.own = 0;
  expect(await prunedVersions()).toEqual(['2,1', '2,1']);
  clock.advance(7 * day);
  expect(await prunedVersions()).toEqual(wrong.earliest ? ['2,1', '2,1'] : ['2', '2']);
});

interface ModelVersion {
  readonly version: number;
  readonly storedAt: number;
  readonly isComplete: boolean;
  replacedAt: number;
  /** The end of the grace period that it must get. */
  sparedUntil: number;
}

function randomRule(random: SeededRandom): KeepRule {
  const others = {
    daily: random.pick([0, 0, 2]),
    weekly: random.pick([0, 0, 2]),
    withinSeconds: random.pick([0, 0, 7200]),
  };
  return { last: 1 + random.below(4), ...others };
}

/** What the counts alone keep. */
function keptByCounts(versions: readonly ModelVersion[], rule: KeepRule | undefined): ModelVersion[] {
  const keeps = rule && retentionFilter(rule);
  return versions.filter(({ storedAt }) => keeps?.(storedAt) ?? true);
}

itRandom(
  'keeps what the counts select and what it has promised, and after a quiet day nothing else',
  40,
  async (random) => {
    const all = ['top/a', 'top/b'].map((namespace) => ({ namespace, keep: randomRule(random) }));
    const { clock, files, pruner, put, sync, versionsOf } = await begin(...all);
    const isTree = random.chance(0.4);
    let [name, fileId, disturbedAt] = ['top/a/x', '', 0];
    let model: ModelVersion[] = [];
    for (let step = 0; step < 50; step++) {
      const now = clock.now();
      const action =
        step === 0 ? 'write' : random.pick(['write', 'write', 'write', 'wait', 'wait', 'restore', 'other']);
      const completeBefore = model.filter(({ isComplete }) => isComplete).slice(0, 1);
      const keptBefore = [...keptByCounts(model, keepRuleIn(all, name)), ...completeBefore];
      const isMove = action === 'other' && !isTree;
      if (action === 'wait') clock.advance(random.pick([hour, hour, day - hour, day, 5 * day]));
      else if (isMove) ({ name } = await files.mover.rename(fileId, `top/${random.pick(['a', 'b', 'free'])}/x`));
      else {
        if (isTree) await sync(name, step, { incomplete: action === 'other', isRestored: action === 'restore' });
        else
          ({ fileId } = await (action === 'restore' ? files.restore(fileId, random.pick(model).version) : put(name)));
        if (model[0]) model[0].replacedAt = now;
        const version = (model[0]?.version ?? 0) + 1;
        model.unshift({ version, storedAt: now, isComplete: action !== 'other', replacedAt: Infinity, sparedUntil: 0 });
      }
      const rule = keepRuleIn(all, name);
      const kept = keptByCounts(model, rule);
      if (isMove || action === 'restore') {
        disturbedAt = now;
        for (const each of keptBefore) if (!kept.includes(each)) each.sparedUntil = now + day;
      }
      const newestComplete = model.find(({ isComplete }) => isComplete);
      const endOf = (each: ModelVersion) =>
        Math.max(each.sparedUntil, each.replacedAt + 1000 * (rule?.withinSeconds ?? 0));
      const wanted = model.filter(
        (each) => kept.includes(each) || each === newestComplete || endOf(each) > clock.now(),
      );
      const numbers = wanted.map(({ version }) => version);

      await pruner.pruneNow('top');
      const left = await versionsOf(name);
      expect(left).toEqual(clock.now() >= disturbedAt + day ? numbers : expect.arrayContaining(numbers));
      model = model.filter(({ version }) => left.includes(version));
    }
  },
);

it('does not let hourly restores keep a version for more than a day', async () => {
  const { clock, files, pruner, put, versionsOf } = await begin({ namespace: 'a', keep: { last: 2 } });
  const { fileId } = await put('a/x');
  for (let version = 1; version < 40; version++) {
    clock.advance(hour);
    await files.restore(fileId, version);
  }
  await pruner.pruneNow('a');
  expect(await versionsOf('a/x')).toHaveLength(24 + 2);
});

it('announces the moved versions that `withinSeconds` keeps beyond the grace period', async () => {
  const { clock, files, put } = await begin({ namespace: 'a', keep: { withinSeconds: (2 * day) / 1000 } });
  const { expiring } = await files.mover.rename((await put('x', 4)).fileId, 'a/x');
  expect(expiring).toEqual({ count: 3, at: clock.now() + 2 * day });
});

it('keeps a complete version that a failed sync has repeated, also in an explicit prune', async () => {
  const { treeNames, sync, versionsOf } = await begin();
  for (const content of ['older', 'whole']) await sync('site', content);
  for (const content of ['whole', 'less', 'least']) await sync('site', content, { incomplete: true });
  await treeNames.prune('site', { last: 1 });
  expect(await versionsOf('site')).toEqual([4, 2]);
});

it('removes a version when its time is up, without another write', async () => {
  const { clock, pruner, put, versionsOf } = await begin({ namespace: 'a', keep: { withinSeconds: 60 } });
  pruner.onSettingsChanged();
  await put('a/x');
  clock.advance(day);
  await put('a/x');
  pruner.onWritten(fileKeys.byName('a/x'));
  clock.advance(59_999);
  await settle();
  expect(await versionsOf('a/x')).toEqual([2, 1]);
  clock.advance(1);
  await expect.poll(() => versionsOf('a/x')).toEqual([2]);
});

describe('a quota', () => {
  const limited = (versions: number) => begin({ namespace: 'a', keep: { last: 1 }, quotaBytes: versions * size });

  it('with space for one more version takes consecutive and concurrent writes', async () => {
    const { put } = await limited(7);
    const names = [...'uvwxyz'].map((name) => `a/${name}`);
    for (const name of [...names, ...names]) await put(name);
    await Promise.all(names.map((name) => put(name)));
    await put('a/seventh');
    await expect(put('a/eighth')).rejects.toMatchObject({ code: 'no_space' });
  });

  it('does not wait long for a stalled write', async () => {
    const { clock, rules, put } = await limited(1);
    await rules.reserve('a/stalled')!.growTo(size);
    const refused = expect(put('a/x')).rejects.toMatchObject({ code: 'no_space' });
    await settle();
    clock.advance(5000);
    await refused;
  });

  it('takes the next sync beside the last complete one', async () => {
    const { sync, versionsOf } = await limited(2);
    for (const [index, incomplete] of [false, true, true, false].entries()) await sync('a/site', index, { incomplete });
    expect(await versionsOf('a/site')).toEqual([4, 3, 1]);
  });

  it('leaves out spared versions, up to its own size', async () => {
    const { files, put, versionsOf } = await limited(3);
    const { fileId } = await files.mover.rename((await put('x', 3)).fileId, 'a/x');
    await put('a/x', 3);
    await files.restore(fileId, 1);
    await files.restore(fileId, 1);
    await expect(files.restore(fileId, 1)).rejects.toMatchObject({ code: 'no_space' });
    expect(await versionsOf('a/x')).toEqual([8, 7, 6, 3, 2, 1]);
  });
});

it('reads only the versions that exist, and each once', async () => {
  const { clock, work, files, pruner, put, versionsOf } = await begin();
  await put('a/x');
  clock.advance(day);
  const { fileId } = await put('a/x', 599);
  const costOf = async (run: () => Promise<unknown>) => {
    [work.reads, work.rows] = [0, 0];
    await run();
    return { ...work };
  };
  const prune = async (last: number, isDryRun: boolean, before?: number): Promise<number> => {
    const batch = await files.prune(fileId, { last, daily: 2 }, { before, isDryRun });
    return batch.length && batch.length + (batch.length < 100 ? 0 : await prune(last, isDryRun, batch.at(-1)!.version));
  };
  const preview = () => pruner.preview({ namespace: 'a', keep: { last: 3 } }, new AbortController().signal);
  expect(await costOf(preview)).toMatchObject({ rows: 601 });
  expect(await costOf(() => expect(prune(3, true)).resolves.toBe(596))).toMatchObject({ rows: 600 });
  expect(await costOf(() => expect(prune(300, false)).resolves.toBe(299))).toMatchObject({ rows: 600 });
  await prune(3, false);
  expect(await costOf(() => expect(versionsOf('a/x')).resolves.toEqual([600, 599, 598, 1]))).toMatchObject({
    reads: 2,
  });
});

itRandom('lists all versions across gaps, also if they exceed a page', 5, async (random) => {
  lowerLimits(metadataLimits, { kvPageCountMax: 4 });
  const { clock, files, put, versionsOf } = await begin();
  const kept: number[] = [];
  for (let days = 0; days < 20; days++) {
    clock.advance(day);
    const { fileId, version } = await put('x', random.pick([1, 1, 1, 1, 15]));
    await files.prune(fileId, { daily: 20 });
    kept.unshift(version);
  }
  expect(await versionsOf('x')).toEqual(kept);
});

it('prunes a file that gets a version during every scan, but not by a scan that another prune has outdated', async () => {
  const { work, files, put, versionsOf } = await begin();
  const { fileId } = await put('x', 3);
  work.duringRead = () => put('x');
  await files.prune(fileId, { last: 2 });
  work.duringRead = () => {
    work.duringRead = undefined;
    return files.prune(fileId, { last: 1 });
  };
  expect(await files.prune(fileId, { last: 2 })).toEqual([]);
  expect([await versionsOf('x'), (await files.counts()).versions]).toEqual([[4], 1]);
});

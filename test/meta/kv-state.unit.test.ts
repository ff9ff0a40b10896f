// The state machine alone, with batches of any size, crashes at any write, and disks that lose data.

import { describe, expect, it, vi } from 'vitest';
import { CairnError, errorCode } from '../../src/base/errors.js';
import type { KvEntry, KvOutcome } from '../../src/meta/apply-entries.js';
import { everyKey, spanOf, textKey } from '../../src/meta/keys.js';
import type { Operation, WatchBatch } from '../../src/meta/kv.js';
import { KvState } from '../../src/meta/kv-state.js';
import { put } from '../conformance/kv-kit.js';
import { ForgetfulRowDb } from '../support/metadata/forgetful-row-db.js';
import { KvModel, plain, RandomTxns } from '../support/metadata/kv-model.js';
import { MemoryRowDb } from '../support/metadata/memory-row-db.js';
import { itRandom } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';

interface Life {
  readonly entries: readonly KvEntry[];
  readonly outcomes: readonly unknown[];
  readonly model: KvModel;
  /** After each entry. */
  readonly revisions: readonly number[];
}

/** Random log entries, with the expected outcome of each. */
function makeLife(random: SeededRandom, count: number): Life {
  const model = new KvModel(1);
  const any = new RandomTxns(random, textKey(''));
  const entries: KvEntry[] = [];
  const outcomes: unknown[] = [];
  const revisions: number[] = [];
  for (let i = 0, index = 0; i < count; i++) {
    index += random.chance(0.1) ? 2 : 1;
    if (random.chance(0.05)) {
      entries.push({ index, command: undefined });
      outcomes.push(undefined);
    } else if (random.chance(0.1)) {
      const revision = random.between(1, model.revision + 1);
      entries.push({ index, command: { kind: 'compact', revision } });
      outcomes.push(revision > model.revision ? 'out_of_range' : undefined);
      if (revision <= model.revision) model.compact(revision);
    } else {
      const txn = any.txn(model.revision);
      entries.push({ index, command: { kind: 'txn', txn } });
      outcomes.push(model.apply(txn));
    }
    revisions.push(model.revision);
  }
  return { entries, outcomes, model, revisions };
}

const codes = (outcomes: readonly KvOutcome[]) =>
  outcomes.map((outcome) => (outcome instanceof CairnError ? outcome.code : outcome));

async function expectLikeModel(state: KvState, model: KvModel, random: SeededRandom): Promise<void> {
  const any = new RandomTxns(random, textKey(''));
  expect([state.revision, state.compacted]).toEqual([model.revision, model.compacted]);
  for (let i = 0; i < 20; i++) {
    const range = any.range();
    const page = any.page();
    expect(plain(await state.range(range, page))).toEqual(
      plain({ ...(model.page(range, page) as object), revision: model.revision }),
    );
    const revision = random.between(model.compacted, model.revision);
    if (revision < 1) continue;
    expect(plain(await state.range(range, { ...page, revision }))).toEqual(
      plain({ ...(model.page(range, page, revision) as object), revision }),
    );
  }
  const from = model.compacted + 1;
  expect(plain(await allChanges(state, from))).toEqual(plain(model.changes(everyKey, from)));
}

async function allChanges(state: KvState, from: number): Promise<WatchBatch[]> {
  const all: WatchBatch[] = [];
  for (let next = from; next <= state.revision;) {
    const { batches, through } = await state.changes(next, spanOf(everyKey));
    all.push(...batches);
    next = through + 1;
  }
  return all;
}

describe('random histories', () => {
  itRandom('end the same, however their entries are batched', 5, async (random) => {
    const { entries, outcomes, model } = makeLife(random, 120);
    const state = await KvState.open(new ForgetfulRowDb());
    for (let i = 0; i < entries.length;) {
      const count = random.between(1, 40);
      const results = await state.apply(entries.slice(i, i + count));
      expect(plain(codes(results))).toEqual(plain(outcomes.slice(i, i + count)));
      i += count;
    }
    expect(state.appliedIndex).toBe(entries.at(-1)!.index);
    await expectLikeModel(state, model, random);
    await state.close();
  });

  itRandom('resume after a crash from an applied entry, with the same outcomes for the rest', 10, async (random) => {
    const { entries, outcomes, model, revisions } = makeLife(random, 80);
    let db = new ForgetfulRowDb();
    let state = await KvState.open(db);
    let acknowledged = 0;
    for (let i = 0; i < entries.length;) {
      const count = random.between(1, 20);
      const stopsIn = random.chance(0.3) ? random.below(3) : Number.POSITIVE_INFINITY;
      db.failAfter(stopsIn);
      const results = await state.apply(entries.slice(i, i + count)).catch((error) => errorCode(error));
      if (results !== 'storage') {
        const done = (results as KvOutcome[]).length;
        expect(plain(codes(results as KvOutcome[]))).toEqual(plain(outcomes.slice(i, i + done)));
        acknowledged = Math.max(acknowledged, i + done);
        i += done;
        if (stopsIn === Number.POSITIVE_INFINITY) continue;
      }
      const crashed = await db.crash(random);
      await state.close();
      db = crashed;
      state = await KvState.open(db);
      i = entries.findIndex(({ index }) => index > state.appliedIndex);
      if (i < 0) i = entries.length;
      // No acknowledged change is lost, and no entry is half applied.
      expect(state.revision).toBe(revisions[i - 1] ?? 1);
      expect(state.revision).toBeGreaterThanOrEqual(revisions[acknowledged - 1] ?? 1);
    }
    await expectLikeModel(state, model, random);
    await state.close();
  });

  itRandom('leave no obsolete rows after compaction and sweeping', 1, async (random) => {
    const { entries, model } = makeLife(random, 300);
    const db = new ForgetfulRowDb();
    const state = await KvState.open(db);
    await state.apply(entries);
    await state.apply([{ index: 1_000_000, command: { kind: 'compact', revision: model.revision } }]);
    const count = model.count(everyKey);
    const left = () => Promise.all(['c', 'v', 'h'].map(async (kind) => (await db.rowsOf(kind)).length));
    await expect.poll(left).toEqual([0, count, count]);
    await state.close();
  });
});

describe('changes', () => {
  it('are found after any write, without a read if the last write missed the span', async () => {
    let reads = 0;
    class CountingRowDb extends ForgetfulRowDb {
      override cursor(...asked: Parameters<ForgetfulRowDb['cursor']>) {
        reads += 1;
        return super.cursor(...asked);
      }
    }
    const state = await KvState.open(new CountingRowDb());
    const [a, b] = [textKey('a'), textKey('b')];
    await state.apply([{ index: 1, command: { kind: 'txn', txn: { success: [put(a, '1'), put(b, '1')] } } }]);
    const deletion: Operation = { kind: 'delete', range: { start: a } };
    await state.apply([{ index: 2, command: { kind: 'txn', txn: { success: [deletion] } } }]);
    const kinds = async (from: number, key: Uint8Array) => {
      const { batches, through } = await state.changes(from, spanOf({ start: key }));
      expect(through).toBe(3);
      return batches.flatMap(({ events }) => events.map(({ kind }) => kind));
    };
    reads = 0;
    expect(await kinds(3, b)).toEqual([]);
    expect(reads).toBe(0);
    expect(await kinds(3, a)).toEqual(['delete']);
    expect(await kinds(2, a)).toEqual(['put', 'delete']);
    expect(await kinds(2, b)).toEqual(['put']);
    await state.close();
  });
});

describe('compaction during a slow read', () => {
  /** Value reads block until they are released. */
  class SlowRowDb extends ForgetfulRowDb {
    barrier: Promise<void> | undefined;

    override async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
      if (keys.some(([prefix]) => prefix === 'v'.charCodeAt(0))) await this.barrier;
      return super.getMany(keys);
    }
  }

  const puts = (count: number): KvEntry[] =>
    Array.from({ length: count }, (_, i) => ({
      index: i + 1,
      command: { kind: 'txn', txn: { success: [put(textKey('a'), `${i}`)] } },
    }));

  it('changes compacted during a read are out of range, and current values stay readable', async () => {
    const db = new SlowRowDb();
    const state = await KvState.open(db);
    await state.apply(puts(3));
    let open = () => {};
    db.barrier = new Promise((resolve) => {
      open = resolve;
    });
    const changes = state.changes(state.revision, spanOf(everyKey));
    const present = state.get(textKey('a'), {});
    const [old] = await state.apply([
      { index: 4, command: { kind: 'txn', txn: { success: [put(textKey('a'), 'new')] } } },
      { index: 5, command: { kind: 'compact', revision: state.revision + 1 } },
    ]);
    expect(old).toMatchObject({ succeeded: true });
    await expect.poll(async () => (await db.rowsOf('v')).length).toBe(1);
    open();
    await expect(changes).rejects.toMatchObject({ code: 'out_of_range' });
    expect(plain((await present)?.value)).toBe(plain(textKey('new')));
    await state.close();
  });

  it('a reopened state resumes sweeping', async () => {
    const db = new ForgetfulRowDb();
    const state = await KvState.open(db);
    await state.apply(puts(50));
    await state.apply([{ index: 51, command: { kind: 'compact', revision: state.revision } }]);
    // A row written now may not have been swept yet.
    const crashed = await db.crash(seededRandom(1));
    await state.close();
    const again = await KvState.open(crashed);
    await expect.poll(async () => (await crashed.rowsOf('v')).length).toBe(1);
    await again.close();
  });
});

describe('a failed write', () => {
  const entry = (index: number, ...more: Operation[]): KvEntry => ({
    index,
    command: { kind: 'txn', txn: { success: [put(textKey('a'), `${index}`), ...more] } },
  });

  it('changes nothing, and its entries may be applied again', async () => {
    const db = new ForgetfulRowDb();
    const state = await KvState.open(db);
    await state.apply([entry(1)]);
    db.failAfter(0);
    await expect(state.apply([entry(2)])).rejects.toMatchObject({ code: 'storage' });
    expect(state.appliedIndex).toBe(1);
    expect(plain((await state.get(textKey('a'), {}))?.value)).toBe(plain(textKey('1')));
    db.failAfter(100);
    expect(await state.apply([entry(2)])).toMatchObject([{ succeeded: true, revision: 3 }]);
    expect(plain((await state.get(textKey('a'), {}))?.value)).toBe(plain(textKey('2')));
    await state.close();
  });

  it('does not undo earlier entries', async () => {
    const db = new ForgetfulRowDb();
    const state = await KvState.open(db);
    db.failAfter(1);
    // Reading a range that the batch has changed flushes the batch first.
    const reading = entry(2, { kind: 'range', range: everyKey });
    expect(await state.apply([entry(1), reading])).toMatchObject([{ succeeded: true, revision: 2 }]);
    expect(state.appliedIndex).toBe(1);
    await state.close();
  });
});

function putEntry(index: number, bytes: number): KvEntry {
  const success: Operation[] = [{ kind: 'put', key: Uint8Array.of(index), value: new Uint8Array(bytes) }];
  return { index, command: { kind: 'txn', txn: { success } } };
}

it('gives a page the revision of a write that it sees before that write has ended', async () => {
  const db = new MemoryRowDb();
  const state = await KvState.open(db);
  let page: unknown;
  vi.spyOn(db, 'write').mockImplementationOnce(async (rows) => {
    await db.write(rows);
    page = await state.range(everyKey, {});
  });
  await state.apply([putEntry(1, 1)]);
  expect(page).toMatchObject({ revision: 2, items: [{ revision: 2 }] });
});

it('reads only a few large values at a time', async () => {
  const db = new MemoryRowDb();
  const state = await KvState.open(db);
  await state.apply(Array.from({ length: 200 }, (_, at) => putEntry(at + 1, 16_384)));
  const reads = vi.spyOn(db, 'getMany');
  const { batches, through } = await state.changes(2, spanOf(everyKey));
  expect([batches.length, through]).toEqual([64, 65]);
  expect(reads.mock.calls.map(([keys]) => keys.length)).toEqual([32, 32]);
  const { items, more } = await state.range(everyKey, {});
  expect([items.length, more]).toEqual([64, true]);
});

it('remembers the keys of recent changes only, and never lists a part of them', async () => {
  const state = await KvState.open(new ForgetfulRowDb());
  const first = state.revision;
  const writes = Array.from({ length: 100 }, (_, write) => Array.from({ length: 32 }, (_, at) => `${write}/${at}`));
  for (const [at, keys] of writes.entries()) {
    const txn = { success: keys.map((key) => put(textKey(key))) };
    await state.apply([{ index: at + 1, command: { kind: 'txn', txn } }]);
  }
  const lists = writes.map((_, at) => state.changedKeys(first + at).keys?.toSorted());
  // It keeps 2,048 keys, and those of the last write.
  expect(lists).toEqual(writes.map((_, at) => (at < 35 ? undefined : writes.slice(at).flat().sort())));
  await state.close();
});

describe('foreign or damaged data', () => {
  it.each([
    ['rows of something else', 'x', 'anything'],
    ['another format', 'm/format', 'cairn metadata 9'],
    ['a damaged state', 'm/state', 'nonsense'],
  ])('%s is corrupt, and the database is closed', async (_, key, value) => {
    const db = new ForgetfulRowDb();
    if (key === 'm/state') await (await KvState.open(db)).apply([]);
    await db.write([{ key: textKey(key), value: textKey(value) }]);
    await expect(KvState.open(db)).rejects.toMatchObject({ code: 'corrupt' });
    await expect(db.getMany([])).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('a row changed on the disk is corrupt when it is read', async () => {
    const db = new ForgetfulRowDb();
    const state = await KvState.open(db);
    await state.apply([{ index: 1, command: { kind: 'txn', txn: { success: [put(textKey('a'), 'value')] } } }]);
    for (const prefix of ['h', 'v', 'c']) {
      const [key] = await db.rowsOf(prefix);
      const [row] = await db.getMany([key!]);
      const damaged = Uint8Array.from(row!);
      damaged[9]! ^= 1;
      await db.write([{ key: key!, value: damaged }]);
      const read = prefix === 'c' ? state.changes(2, spanOf(everyKey)) : state.get(textKey('a'), {});
      await expect(read).rejects.toMatchObject({ code: 'corrupt' });
      await db.write([{ key: key!, value: row! }]);
    }
    await state.close();
  });

  it('a value that the disk has lost is corrupt when its key is read', async () => {
    const db = new ForgetfulRowDb();
    const state = await KvState.open(db);
    await state.apply([{ index: 1, command: { kind: 'txn', txn: { success: [put(textKey('a'), 'value')] } } }]);
    const [key] = await db.rowsOf('v');
    await db.write([{ key: key!, value: undefined }]);
    await expect(state.get(textKey('a'), {})).rejects.toMatchObject({ code: 'corrupt' });
    await state.close();
  });
});

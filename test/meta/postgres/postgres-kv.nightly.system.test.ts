// The PostgreSQL engine while a real database crashes, hangs, loses responses and is restored.

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { absent, compareKeys, everyKey, keyText, textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { encodeSpan, encodeTxn } from '../../../src/meta/postgres/postgres-messages.js';
import { postgresCutOffMilliseconds, postgresIdleMilliseconds } from '../../../src/meta/postgres/postgres-watches.js';
import { del, expectCode, iterate, put, putOne, take, textAt } from '../../conformance/kv-kit.js';
import { type HistoryOperation, isLinearizable, type RegisterOperation } from '../../sim/linearizability.js';
import { type Postgres, postgresPrograms, startPostgres } from '../../support/metadata/postgres.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { describeWith } from '../../support/runner/shared.js';
import { readProjectFile } from '../../support/runner/source-tree.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';

const key = textKey('key');

/** Calls never reach their deadline, however long a restart takes. */
const clock: Clock = {
  ...systemClock,
  monotonic: () => 0,
  after: (milliseconds, ...rest) =>
    milliseconds === postgresCutOffMilliseconds ? () => {} : systemClock.after(milliseconds, ...rest),
};

describeWith('with a real PostgreSQL', 'postgres', postgresPrograms, (programs) => {
  let postgres: Postgres;
  beforeAll(async () => {
    postgres = await startPostgres(programs);
  });
  afterEach(async () => {
    await postgres.closeEngines();
    await postgres.sql('drop schema if exists cairn cascade');
  });
  afterAll(() => postgres.stop());

  async function crash(): Promise<void> {
    await postgres.server.kill();
    await postgres.server.start();
  }

  async function openThroughProxy() {
    const proxy = await startCuttingProxy(postgres.url);
    return {
      proxy,
      kv: await postgres.open({ url: `${postgres.url}?port=${new URL(proxy.url).port}`, clock, kindOf: keyText }),
    };
  }

  it('creates the schema once when servers start together, and keeps schemas apart', async () => {
    const [first, ...others] = await Promise.all(Array.from({ length: 5 }, () => postgres.open()));
    await putOne(first!, key, 'shared');
    for (const other of others) expect(await textAt(other, key)).toBe('shared');
    expect(await (await postgres.open({ schema: 'user' })).count(everyKey)).toBe(0);
  });

  it('refuses an invalid schema, one with foreign tables, and one of a later version', async () => {
    await expectCode(postgres.open({ schema: 'a"b' }), 'invalid_argument');
    await postgres.sql('create schema shop; create table shop.orders ()');
    await expectCode(postgres.open({ schema: 'shop' }), 'failed_precondition');
    await postgres.open();
    await postgres.sql('update cairn.state set format = 2');
    await expectCode(postgres.open(), 'failed_precondition');
  });

  it('needs only a role that owns the schema', async () => {
    await postgres.sql("create role plain login password 'p'; create schema cairn authorization plain");
    expect(await putOne(await postgres.open({ url: `${postgres.url}?user=plain&password=p` }), key)).toBe(2);
  });

  it('commits without a conflict if the default isolation level is serializable', async () => {
    const outcomes = new Set<string>();
    const variables = { PGOPTIONS: '-c default_transaction_isolation=serializable' };
    const write = async () => {
      const kv = await postgres.open({ variables, clock, onEngineRequest: ({ outcome }) => outcomes.add(outcome) });
      for (let i = 0; i < 50; i++) await putOne(kv, key);
    };
    await Promise.all([write(), write(), write()]);
    expect([...outcomes]).toEqual(['ok']);
  });

  /** Like `pg_dump`, holds a snapshot and a lock on the tables. */
  async function besideDump(work: () => Promise<void>): Promise<void> {
    const dump = new Client(postgres.url);
    await dump.connect();
    await dump.query('begin isolation level repeatable read; select from cairn.state, cairn.changes');
    await work().finally(() => dump.end());
  }

  it('reads about as few pages after many commits beside a dump', async () => {
    await (await postgres.open()).close();
    const client = new Client(postgres.url);
    await client.connect();
    const txns = [encodeTxn({ compares: [absent(key)], success: [put(key)], failure: [put(key, 'x'.repeat(100))] })];
    const commit = `cairn.commit_txns('{}', '${JSON.stringify({ after: 0, txns })}' || jsonb_build_object('id', random()))`;
    const read = `cairn.read_pages('{}', '${JSON.stringify({ spans: [encodeSpan({ start: key })] })}')`;
    const pagesAfter = async (commitsCount: number) => {
      const pages: number[] = [];
      for (let i = 0; i < commitsCount; i++) {
        const { rows } = await client.query(`explain (analyze, buffers, format json) select ${commit}, ${read}`);
        pages.push(rows[0]['QUERY PLAN'][0].Plan['Shared Hit Blocks']);
      }
      return pages.slice(-100).reduce((sum, count) => sum + count) / 100;
    };
    await besideDump(async () => {
      // By then the indexes have their second level.
      const before = await pagesAfter(600);
      expect(await pagesAfter(2000)).toBeLessThan(1.2 * before);
    }).finally(() => client.end());
  });

  it('replaces the functions of 0.3.0, but does not wait for a dump', async () => {
    await postgres.sql(readProjectFile('test/meta/postgres/schema-0.3.0.sql'));
    const isMigrated = () =>
      postgres.sql('select place from cairn.changes').then(
        () => true,
        () => false,
      );
    await besideDump(async () => {
      const unmigrated = await postgres.open();
      for (let i = 0; i < 20; i++) await putOne(unmigrated, key);
    });
    expect(await isMigrated()).toBe(false);
    await postgres.closeEngines();
    await expect.poll(() => postgres.open().then(isMigrated)).toBe(true);
    const kv = await postgres.open();
    expect(await kv.get(key)).toMatchObject({ version: 20, revision: 21 });
    await putOne(kv, key);
    expect(await kv.get(key)).toMatchObject({ version: 21, revision: 22 });
  });

  it('polls less often while only heartbeats change', async () => {
    const idle = postgresIdleMilliseconds;
    let [now, pause] = [0, 0];
    const after: Clock['after'] = (milliseconds, ...rest) => {
      if (milliseconds <= idle.poll) pause = milliseconds;
      return clock.after(milliseconds, ...rest);
    };
    const kv = await postgres.open({
      clock: { ...clock, monotonic: () => now, after },
      isHeartbeat: (each) => keyText(each) === 'beat',
    });
    const changes = iterate(kv.watch(everyKey, { from: 2 }));
    now += idle.after;
    for (const name of ['beat', 'other']) {
      await putOne(kv, textKey(name));
      await changes.next();
      pause = 0;
      await expect.poll(() => pause).toBeGreaterThan(0);
      expect(pause === idle.poll).toBe(name === 'beat');
    }
  });

  it('finds a key after its table was rewritten', async () => {
    const kv = await postgres.open();
    const names = ['a', 'b', 'c', 'd'];
    for (const name of names) for (const value of ['old', name]) await putOne(kv, textKey(name), value);
    await postgres.sql('vacuum full cairn.keys');
    await putOne(kv, textKey('a'), 'new');
    expect(await Promise.all(names.map((name) => textAt(kv, textKey(name))))).toEqual(['new', 'b', 'c', 'd']);
  });

  it('orders keys that differ only beyond the indexed prefix, also in the past', async () => {
    const kv = await postgres.open();
    const random = seededRandom(1);
    const prefix = random.bytes(4000);
    const keys = Array.from({ length: 20 }, () => Uint8Array.from([...prefix, ...random.bytes(4000)]));
    const { revision } = await kv.txn({ success: keys.map((each) => put(each)) });
    await kv.txn({ success: keys.slice(10).map((start) => del({ start })) });
    const sorted = keys.toSorted(compareKeys);
    const { items, more } = await kv.range(everyKey, { revision, after: sorted[2], limit: 5 });
    expect([items.map((item) => item.key), more]).toEqual([sorted.slice(3, 8), true]);
    expect(await kv.count(everyKey)).toBe(10);
  });

  it('applies a transaction once, and returns its outcome, when the response is lost', async () => {
    const { proxy, kv } = await openThroughProxy();
    let lostCount = 0;
    proxy.alter = (bytes) => bytes.includes('succeeded') && lostCount++ < 2 && proxy.cutAll();
    expect(await kv.txn({ compares: [absent(key)], success: [put(key)] })).toMatchObject({
      succeeded: true,
      revision: 2,
    });
    expect(lostCount).toBe(3);
    await proxy.close();
  });

  it('deletes compacted changes and old commits, and then refuses a request that might be a duplicate', async () => {
    const kv = await postgres.open();
    const count = metadataLimits.postgresStepRowsMax + 10;
    await Promise.all(Array.from({ length: count }, (_, i) => putOne(kv, textKey(`${i}`))));
    await postgres.sql("update cairn.commits set committed_at = now() - interval '1 day'");
    await kv.compact(count);
    expect(await postgres.sql('select from cairn.changes')).toHaveLength(1);
    expect(await postgres.sql('select from cairn.commits')).toHaveLength(1);
    expect(await kv.count(everyKey)).toBe(count);
    const late = postgres.sql(`select cairn.commit_txns('{}', '{"id": "late", "after": 0, "txns": []}')`);
    await expect(late).rejects.toThrow(/too old/);
    expect(await putOne(kv, key)).toBe(count + 2);
  });

  it('keeps an acknowledged write through a crash, even if synchronous_commit is off', async () => {
    await postgres.sql("alter system set wal_writer_delay = '10s'");
    await crash();
    const kv = await postgres.open({ variables: { PGOPTIONS: '-c synchronous_commit=off' }, clock });
    for (let i = 0; i <= 20; i++) await putOne(kv, key, `${i}`);
    await crash();
    expect(await textAt(kv, key)).toBe('20');
  });

  it('fails a watch that relies on silence while the database hangs, and resumes the others', async () => {
    const kv = await postgres.open();
    const waiting = take(iterate(kv.watch(everyKey, { from: 1 })), 1);
    postgres.server.freeze();
    try {
      await expectCode(iterate(kv.watch(everyKey, { from: 2, endsWhenCutOff: true })).next(), 'unavailable');
      expect(kv.failure?.kind).toBe('unreachable');
    } finally {
      postgres.server.thaw();
    }
    await putOne(await postgres.open(), key);
    expect(await waiting).toMatchObject([{ revision: 2 }]);
    await expect.poll(() => kv.failure).toBeUndefined();
  });

  it('fails new calls without a retry in an outage, and recovers after it', async () => {
    const kv = await postgres.open({ clock: { ...systemClock, monotonic: () => 0 } });
    await postgres.server.kill();
    await expect.poll(() => kv.failure?.kind).toBe('unreachable');
    await expectCode(kv.get(key), 'unavailable');
    await expectCode(putOne(kv, key), 'unavailable');
    await postgres.server.start();
    await expect.poll(() => kv.failure).toBeUndefined();
    expect(await putOne(kv, key)).toBe(2);
  });

  it('reports a database that is full, and its recovery without a further write', async () => {
    const kv = await postgres.open();
    await postgres.sql(`
      create function cairn.fail() returns trigger language plpgsql as 'begin raise disk_full; end';
      create trigger fail before insert on cairn.commits execute function cairn.fail()`);
    await expectCode(putOne(kv, key), 'no_space');
    expect([kv.failure?.kind, await kv.get(key)]).toEqual(['refusesWrites', undefined]);
    await postgres.sql('drop trigger fail on cairn.commits');
    await expect.poll(() => kv.failure).toBeUndefined();
    expect(await putOne(kv, key)).toBe(2);
  });

  it.each([0, 5])('stops using a database that was restored, and has had %i commits since', async (count) => {
    const { proxy, kv } = await openThroughProxy();
    await putOne(kv, key, 'old');
    await putOne(kv, textKey('kept'));
    const input = execFileSync(join(programs, 'pg_dump'), ['--schema=cairn', '--clean', postgres.url]);
    await putOne(kv, key, 'lost');
    const watched = expectCode(iterate(kv.watch(everyKey, { from: 5 })).next(), 'unavailable');
    proxy.refuses = true;
    proxy.cutAll();
    execFileSync(join(programs, 'psql'), ['--quiet', postgres.url], { input });
    const restarted = await postgres.open();
    for (let i = 0; i < count; i++) await putOne(restarted, textKey('other'));
    proxy.refuses = false;
    await expectCode(putOne(kv, key, 'new'), 'unavailable');
    await watched;
    expect([kv.failure?.kind, await textAt(restarted, key)]).toEqual(['rolledBack', 'old']);
    await kv.rolledBack;
    expect([await kv.mayHaveLost('key'), await kv.mayHaveLost('kept')]).toEqual([true, false]);
    await proxy.close();
  });

  itRandom('is linearizable, and its watches have no gaps, through crashes and cut connections', 1, async (random) => {
    const { proxy, kv: proxied } = await openThroughProxy();
    const servers = [proxied, await postgres.open({ clock }), await postgres.open({ clock })];
    const from = (await putOne(proxied, textKey('start'))) + 1;
    const register = textKey(`register ${random.seed}`);
    const history: HistoryOperation[] = [];
    const written: number[] = [];
    let [lastValue, isOver] = [0, false];

    async function operate(kv: KvStore): Promise<RegisterOperation> {
      if (random.chance(0.4)) return { kind: 'read', value: Number(await textAt(kv, register)) || undefined };
      const [expected, to] = [lastValue, ++lastValue];
      const compare = { key: register, target: 'value', is: '=', value: textKey(`${expected}`) } as const;
      const compares = random.chance(0.5) ? [compare] : [];
      const { succeeded, revision } = await kv.txn({ compares, success: [put(register, `${to}`)] });
      if (succeeded) written.push(revision);
      return compares.length > 0
        ? { kind: 'cas', from: expected, to, swapped: succeeded }
        : { kind: 'write', value: to };
    }
    const load = [...servers, ...servers].map(async (kv) => {
      while (!isOver) {
        const called = performance.now();
        history.push({ operation: await operate(kv), called, returned: performance.now() });
        await sleep(random.below(5));
      }
    });
    const watched = (async () => {
      const revisions: number[] = [];
      for await (const { revision, events } of proxied.watch(everyKey, { from })) {
        if (events[0]!.kind === 'delete') break;
        revisions.push(revision);
      }
      return revisions;
    })();
    for (const fault of [proxy.cutAll, crash, proxy.cutAll, proxy.cutAll, crash, proxy.cutAll]) {
      const count = history.length + random.between(30, 100);
      await expect.poll(() => history.length).toBeGreaterThan(count);
      await fault();
    }
    isOver = true;
    await Promise.all(load);
    await proxied.txn({ success: [del({ start: register })] });
    expect(await watched).toEqual(written.toSorted((a, b) => a - b));
    expect(isLinearizable(history)).toBe(true);
    await postgres.closeEngines();
    await proxy.close();
  });
});

// The etcd engine while members of a real cluster die, freeze, restart, and lose their leader.

import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { EtcdKv } from '../../../src/meta/etcd/etcd-kv.js';
import { absent, everyKey, prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStatus, WatchBatch } from '../../../src/meta/kv.js';
import { expectCode, put, putOne, text } from '../../conformance/kv-kit.js';
import { type EtcdCluster, type EtcdMember, etcdProgram, startEtcd } from '../../support/metadata/etcd.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { describeWith } from '../../support/runner/shared.js';

it('accepts only http and https endpoints', () => {
  for (const endpoints of [[], ['127.0.0.1:2379'], ['ftp://127.0.0.1'], ['http://a', 'b']]) {
    expect(() => new EtcdKv({ endpoints, prefix: 'cairn/', clock: systemClock })).toThrow(
      expect.objectContaining({ code: 'invalid_argument' }),
    );
  }
});

describeWith('with three etcd members', 'etcd', etcdProgram, (program) => {
  let cluster: EtcdCluster;
  let kv: EtcdKv;

  beforeAll(async () => {
    cluster = await startEtcd(program, 3);
    kv = new EtcdKv({ endpoints: cluster.endpoints, prefix: 'cairn/', clock: systemClock });
  });
  afterAll(async () => {
    await kv.close();
    await cluster.stop();
  });

  /** Finds the leader from the members' own status responses. */
  async function findLeader(): Promise<{ leader: EtcdMember; status: KvStatus }> {
    for (;;) {
      for (const leader of cluster.members) {
        const one = new EtcdKv({ endpoints: [leader.url], prefix: 'cairn/', clock: systemClock });
        const status = await one.status().finally(() => one.close());
        if (status.role === 'leader') return { leader, status };
      }
    }
  }

  /** Keeps writing until stopped, and returns the names of the acknowledged writes. */
  function keepWriting(prefix: string): { stop(): Promise<Set<string>> } {
    const acknowledged = new Set<string>();
    let isOver = false;
    const loop = (async () => {
      for (let i = 0; !isOver; i++) {
        const name = `${prefix}${String(i).padStart(6, '0')}`;
        try {
          await kv.txn({ compares: [absent(textKey(name))], success: [put(textKey(name), name)] });
          acknowledged.add(name);
        } catch (error) {
          // The write may or may not have committed.
          expect(['unavailable', 'timeout']).toContain(errorCode(error));
        }
      }
    })();
    return {
      async stop() {
        isOver = true;
        await loop;
        return acknowledged;
      },
    };
  }

  /** Everything a watch sees up to a key named `${prefix}end`. */
  async function watchUntilEnd(prefix: string, from: number): Promise<WatchBatch[]> {
    const seen: WatchBatch[] = [];
    for await (const batch of kv.watch(prefixRange(textKey(prefix)), { from })) {
      const [event] = batch.events;
      if (event?.kind === 'put' && text(event.item.key) === `${prefix}end`) return seen;
      seen.push(batch);
    }
    return seen;
  }

  /** Injects a fault during writes, and checks that no acknowledged write is lost and the watch sees them all. */
  async function survives(prefix: string, happen: () => Promise<void>): Promise<void> {
    const from = (await putOne(kv, textKey(`start ${prefix}`))) + 1;
    const watched = watchUntilEnd(prefix, from);
    const writer = keepWriting(prefix);
    await happen();
    await putOne(kv, textKey(`after ${prefix}`)).catch(() => {});
    const acknowledged = await writer.stop();
    await untilDone(() => putOne(kv, textKey(`${prefix}end`)));
    const stored: string[] = [];
    for (let more = true, after: Uint8Array | undefined; more;) {
      const page = await kv.range(prefixRange(textKey(prefix)), { after });
      stored.push(...page.items.map(({ value }) => text(value)));
      more = page.more;
      after = page.items.at(-1)?.key;
    }
    const present = new Set(stored);
    expect([...acknowledged].filter((name) => !present.has(name))).toEqual([]);
    const batches = await watched;
    const names = batches.flatMap(({ events }) =>
      events.map((event) => (event.kind === 'put' ? text(event.item.key) : '')),
    );
    expect(names).toEqual(stored.filter((name) => name !== ''));
    const revisions = batches.map(({ revision }) => revision);
    expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => a - b));
  }

  async function untilDone<T>(work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        expect(['unavailable', 'timeout']).toContain(errorCode(error));
      }
    }
  }

  it('neither reads nor changes keys outside its prefix', async () => {
    const other = new EtcdKv({ endpoints: cluster.endpoints, prefix: 'cairn0', clock: systemClock });
    await putOne(other, textKey('theirs'));
    await putOne(kv, textKey('ours'));
    expect((await kv.range(everyKey)).items.map(({ key }) => text(key))).toContain('ours');
    expect((await kv.range(everyKey)).items.map(({ key }) => text(key))).not.toContain('theirs');
    await kv.txn({ success: [{ kind: 'delete', range: everyKey }] });
    expect(await kv.count(everyKey)).toBe(0);
    expect(await other.count(everyKey)).toBe(1);
    await other.close();
  });

  it('reports the leader and the progress of the peers', async () => {
    const revision = await putOne(kv, textKey('a'));
    const { status } = await findLeader();
    expect(status).toMatchObject({ engine: 'etcd', role: 'leader', leaderId: status.nodeId });
    expect(status.revision).toBeGreaterThanOrEqual(revision);
    expect(status.peers.length).toBe(2);
    for (const { nodeId, address, nextIndex, matchIndex } of status.peers) {
      expect(nodeId).not.toBe(status.nodeId);
      expect(address).toMatch(/^127\.0\.0\.1:\d+$/);
      expect(matchIndex).toBeGreaterThan(0);
      expect(nextIndex).toBe(matchIndex + 1);
    }
  });

  it("survives the leader's death and return", async () => {
    const { leader } = await findLeader();
    await survives('killed/', async () => {
      await leader.kill();
      await untilDone(() => putOne(kv, textKey('without')));
      await leader.start();
    });
    expect((await kv.status()).peers.length).toBe(2);
  });

  it('fails over when the current member stops responding', async () => {
    const asked = new EtcdKv({ endpoints: cluster.endpoints, prefix: 'cairn/', clock: systemClock });
    const frozen = cluster.members[0]!;
    await putOne(asked, textKey('frozen'), '1');
    const seen = asked.watch({ start: textKey('frozen') }, { from: 1 })[Symbol.asyncIterator]();
    await seen.next();
    frozen.freeze();
    try {
      expect(text((await asked.get(textKey('frozen')))!.value)).toBe('1');
      const next = seen.next();
      await untilDone(() => putOne(asked, textKey('frozen'), '2'));
      const { value } = await next;
      expect((value as WatchBatch).events.length).toBe(1);
    } finally {
      frozen.thaw();
      await asked.close();
    }
  });

  it('fails an endsWhenCutOff watch when its member is partitioned', async () => {
    const [isolated, ...others] = cluster.members;
    const asked = new EtcdKv({ endpoints: [isolated!.url], prefix: 'cairn/', clock: systemClock });
    const from = await putOne(kv, textKey('isolated'));
    const watch = (endsWhenCutOff: boolean) =>
      asked.watch({ start: textKey('isolated') }, { from, endsWhenCutOff })[Symbol.asyncIterator]();
    const [relying, waiting] = [watch(true), watch(false)];
    for (const each of [relying, waiting]) await each.next();
    const next = waiting.next();
    for (const other of others) other.freeze();
    await expectCode(relying.next(), 'unavailable');
    for (const other of others) other.thaw();
    await untilDone(() => putOne(kv, textKey('isolated'), 'again'));
    expect(((await next).value as WatchBatch).events.length).toBe(1);
    await asked.close();
  });

  it('recovers after all members were down', async () => {
    await survives('restarted/', async () => {
      await Promise.all(cluster.members.map((member) => member.kill()));
      await Promise.all(cluster.members.map((member) => member.start()));
    });
  });

  it('a watch that resumes after compaction either fails or has no gap', async () => {
    const isolated = new EtcdKv({ endpoints: [cluster.members[0]!.url], prefix: 'cairn/', clock: systemClock });
    const from = await putOne(kv, textKey('w'), '1');
    const behind = isolated.watch({ start: textKey('w') }, { from })[Symbol.asyncIterator]();
    await behind.next();
    await cluster.members[0]!.kill();
    const second = await untilDone(() => putOne(kv, textKey('w'), '2'));
    const last = await untilDone(() => putOne(kv, textKey('w'), '3'));
    await untilDone(() => kv.compact(last));
    await cluster.members[0]!.start();
    // A member that is still catching up may not have compacted yet.
    const seen: number[] = [];
    const outcome = await (async () => {
      while (seen.at(-1) !== last) seen.push(((await behind.next()).value as WatchBatch).revision);
    })().then(() => 'all seen', errorCode);
    expect(['all seen', 'out_of_range']).toContain(outcome);
    expect(seen).toEqual([second, last].slice(0, seen.length));
    // By now it has caught up.
    await isolated.get(textKey('w'));
    const late = isolated.watch({ start: textKey('w') }, { from: last })[Symbol.asyncIterator]();
    await expectCode(late.next(), 'out_of_range');
    await isolated.close();
  });

  it("maps etcd's errors to Cairn's codes", async () => {
    const noNode = new EtcdKv({
      endpoints: [silentUrl],
      prefix: 'cairn/',
      clock: { ...systemClock, monotonic: jumping() },
    });
    await expectCode(noNode.get(textKey('a')), 'unavailable');
    await expectCode(noNode.txn({ success: [] }), 'unavailable');
    await noNode.close();
  });
});

/** A clock that advances a minute on every reading. */
function jumping(): () => number {
  let minutes = 0;
  return () => 60_000 * minutes++;
}

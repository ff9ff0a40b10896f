import { once } from 'node:events';
import { Code, ConnectError } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import type { EtcdClient } from '../../../src/meta/etcd/etcd-client.js';
import { watchEtcd } from '../../../src/meta/etcd/etcd-watch.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';

/** One response for each of the revisions. */
async function* changesAt(revisions: readonly number[]) {
  for (const revision of revisions) {
    const [modRevision, key] = [BigInt(revision), textKey(`p/${revision}`)];
    const kv = { key, value: textKey(''), createRevision: modRevision, modRevision, version: 1n };
    yield { created: false, canceled: false, fragment: false, compactRevision: 0n, events: [{ type: 0, kv }] };
  }
}

it('delivers each revision once, even if a member replays older ones', async () => {
  const member = { watch: { watch: () => changesAt([5, 6, 7, 5, 6, 7, 8]) } };
  const client = {
    connection: member,
    closing: new AbortController().signal,
    refuseWhenClosed() {},
    login: async () => ({}),
    discardIfRejected: () => false,
    afterAttemptTimeout: () => () => {},
  };
  const seen: number[] = [];
  const range = prefixRange(textKey(''));
  for await (const { revision } of watchEtcd(client as unknown as EtcdClient, textKey('p/'), range, { from: 5 })) {
    seen.push(revision);
    if (revision === 8) break;
  }
  expect(seen).toEqual([5, 6, 7, 8]);
});

it('fails over when a member does not confirm the watch in time', async () => {
  async function* silence(_: unknown, { signal }: { signal: AbortSignal }) {
    if (!signal.aborted) await once(signal, 'abort');
    yield await Promise.reject(new ConnectError('aborted', Code.Canceled));
  }
  const timeouts = new Set<() => void>();
  const client = {
    connection: { watch: { watch: silence } } as unknown,
    closing: new AbortController().signal,
    refuseWhenClosed() {},
    login: async () => ({}),
    discardIfRejected: () => false,
    afterAttemptTimeout(callback: () => void) {
      timeouts.add(callback);
      return () => timeouts.delete(callback);
    },
    failOver() {
      client.connection = { watch: { watch: () => changesAt([5]) } };
    },
    async pause() {},
  };
  const first = watchEtcd(client as unknown as EtcdClient, textKey('p/'), prefixRange(textKey('')), { from: 5 }).next();
  expect(timeouts.size).toBe(1);
  for (const timeout of [...timeouts]) timeout();
  expect((await first).value.revision).toBe(5);
  // A confirmed watch may stay silent.
  expect(timeouts.size).toBe(0);
});

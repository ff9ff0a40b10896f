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

it('hands out each revision once, also when a member goes back and tells older ones again', async () => {
  const member = { watch: { watch: () => changesAt([5, 6, 7, 5, 6, 7, 8]) } };
  const client = { connection: member, closing: new AbortController().signal, refuseWhenClosed() {} };
  const seen: number[] = [];
  const range = prefixRange(textKey(''));
  for await (const { revision } of watchEtcd(client as unknown as EtcdClient, textKey('p/'), range, { from: 5 })) {
    seen.push(revision);
    if (revision === 8) break;
  }
  expect(seen).toEqual([5, 6, 7, 8]);
});

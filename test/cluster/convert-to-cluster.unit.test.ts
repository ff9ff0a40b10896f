import { expect, it } from 'vitest';
import { convertToCluster } from '../../src/cluster/convert-to-cluster.js';
import { encodeSettings } from '../../src/cluster/settings.js';
import { prefixRange, textKey } from '../../src/meta/keys.js';
import { memoryKv } from '../support/access/accounts.js';

it('forgets the old node id, and enables replication unless settings exist', async () => {
  const kv = await memoryKv();
  const all = async () => {
    const { items } = await kv.range(prefixRange(textKey('')));
    return items.map(({ key, value }) => `${Buffer.from(key)} ${Buffer.from(value)}`);
  };
  const put = (key: string, value: Uint8Array) => kv.txn({ success: [{ kind: 'put', key: textKey(key), value }] });
  await put('cluster/id', textKey('cairn-1'));
  await put('cluster/nodes/node-1', textKey('here'));
  await put('cluster/steward', textKey('node-1'));
  await convertToCluster(kv);
  const settings = (replicas: number) => `cluster/settings ${Buffer.from(encodeSettings({ replicas }))}`;
  expect(await all()).toEqual(['cluster/id cairn-1', settings(3)]);
  await put('cluster/nodes/node-1', textKey('here'));
  await put('cluster/settings', encodeSettings({ replicas: 2 }));
  await convertToCluster(kv);
  expect(await all()).toEqual(['cluster/id cairn-1', settings(2)]);
  await kv.close();
});

import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { expectUnreadable, rightBytes, scrubWhole, storeWrongBlob } from '../support/disk/wrong-blob.js';

const cluster = useCluster(() => ({ flags: ['--workers', '1'] }));

it('serves a blob through no node if all replicas have a wrong manifest, until an upload', async () => {
  const { urls } = cluster().group;
  const clients = urls.map((url) => connect(url));
  onTestFinished(() => {
    for (const client of clients) client.close();
  });
  await storeWrongBlob(clients[0]!);
  for (const client of clients) await scrubWhole(client);
  for (const [at, client] of clients.entries()) await expectUnreadable(urls[at]!, client);
  const { digest } = await clients[0]!.put(rightBytes);
  for (const client of clients) expect(Buffer.compare(await client.bytes(digest), rightBytes)).toBe(0);
});

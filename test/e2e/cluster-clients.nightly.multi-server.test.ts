// Resumed uploads, deltas and the gateways of build tools on three replicated servers, which these tests share.

import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { few, transferEdits } from '../support/content/delta-edits.js';
import { expectRelayed } from '../support/network/expect-relayed.js';
import { expectResumed } from '../support/network/expect-resumed.js';
import { runCairn } from '../support/processes/cairn-process.js';

const key = '/cache/team/ac/key';
const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');

async function put(url: string, path: string, body: string): Promise<void> {
  const response = await fetch(url + path, { method: 'PUT', body });
  expect([response.status, await response.text()]).toEqual([200, '']);
}

const get = async (url: string, path: string) => {
  const response = await fetch(url + path);
  return response.ok ? response.text() : response.status;
};

const cluster = useCluster(() => ({ flags: ['--gateway', 'all'] }));

it('keeps the value of a key that was written after the last garbage collection', async () => {
  const { group } = cluster();
  const [server] = group.urls as [string];
  // The first collection makes every node index its cache keys. The second must find the new key in that index.
  for (const value of ['first', 'second']) {
    await put(server, `/cache/team/${value}`, value);
    expect((await runCairn(['gc'], { server })).code).toBe(0);
    expect(await get(server, `/cache/team/${value}`)).toBe(value);
  }
  await put(server, '/cache/team/third', 'third');
  const blob = `/blobs/${hashHex(digestBlob(Buffer.from('third')).hash)}`;
  expect((await fetch(server + blob, { method: 'DELETE' })).status).toBe(409);
});

it('resumes an upload', () => expectResumed(cluster().group.urls[0]!, 'put d/f'));

it('continues an upload on any server', () => expectRelayed(cluster().group.urls, ['UploadPart', 'ByteStream']));

it('moves only the changes, to all replicas', async () => {
  const { edits, promotion } = await transferEdits(cluster().group.urls[0]!, { copiesMin: 3 });
  expect(Math.max(...edits, promotion)).toBeLessThan(few);
});

it('serves through every server what was stored through one', async () => {
  const { group } = cluster();
  const [first, second, third] = group.names.map((name) => group.urlOf(name)!) as [string, string, string];
  const everywhere = (path: string) => Promise.all(group.urls.map((url) => get(url, path)));
  await put(first, key, 'old');
  await put(second, key, 'new');
  // A slow replica can miss a write, and learns that with a delay.
  await expect.poll(() => everywhere(key)).toEqual(['new', 'new', 'new']);
  const blob = `/cache/team/cas/${sha256('by its hash')}`;
  expect(await everywhere(blob)).toEqual([404, 404, 404]);
  await put(third, blob, 'by its hash');
  await expect.poll(() => everywhere(blob)).toEqual(['by its hash', 'by its hash', 'by its hash']);

  // The cache key was written through another server.
  const client = connect(third);
  const { hash } = digestBlob(Buffer.from('new'));
  await expect(client.delete([hash])).rejects.toMatchObject({ code: 'failed_precondition' });
  client.close();

  await group.kill('master-1');
  expect(await everywhere(key)).toEqual(['new', 'new']);
  await put(second, key, 'while one was away');
  expect((await fetch(third + key, { method: 'DELETE' })).status).toBe(204);
  await put(third, '/cache/team/other', 'from a time without it');
  await group.start('master-1');
  expect(group.urls).toHaveLength(3);
  await expect.poll(() => everywhere(key)).toEqual([404, 404, 404]);
  expect(await everywhere('/cache/team/other')).toEqual(Array(3).fill('from a time without it'));
  expect(await everywhere(blob)).toEqual(Array(3).fill('by its hash'));
});

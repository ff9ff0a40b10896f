// A server that is cut off from its cluster reports cache keys as misses.
// raft-node.cut-off.integration.test.ts asserts how soon.

import { createHash } from 'node:crypto';
import { Code, type ConnectError, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { expect, it, onTestFinished } from 'vitest';
import { ActionCache } from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { useCluster } from '../support/cluster/shared-cluster.js';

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

it('misses cache keys while it is cut off, with and without workers, and still serves blobs', async () => {
  const { group } = cluster();
  await group.kill('master-1', 'SIGTERM');
  await group.start('master-1', ['--workers', '1']);
  await group.settled();
  const urls = ['master-1', 'master-2'].map((name) => group.urlOf(name)!);
  const action = { instanceName: 'main', actionDigest: { hash: sha256('action'), sizeBytes: 1n } };
  const actionCaches = urls.map((baseUrl) => {
    const sessionManager = new Http2SessionManager(baseUrl);
    onTestFinished(() => sessionManager.abort());
    return createClient(ActionCache, createGrpcTransport({ baseUrl, sessionManager }));
  });
  const blob = `/cache/team/cas/${sha256('immutable')}`;
  await put(urls[0]!, blob, 'immutable');
  await put(urls[0]!, '/cache/team/poisoned', 'value');
  await actionCaches[0]!.updateActionResult({ ...action, actionResult: { stdoutRaw: Uint8Array.of(1) } });
  const lookUp = async (at: number) => [
    await get(urls[at]!, '/cache/team/poisoned'),
    await actionCaches[at]!.getActionResult(action).then(
      () => 'hit',
      ({ code }: ConnectError) => Code[code],
    ),
    await get(urls[at]!, blob),
  ];
  for (const at of [0, 1]) await expect.poll(() => lookUp(at)).toEqual(['value', 'hit', 'immutable']);
  await group.settled();

  await group.kill('master-3');
  group.signal('master-2', 'SIGSTOP');
  await expect.poll(() => lookUp(0)).toEqual([404, 'NotFound', 'immutable']);
  // A delete must not report that there was nothing to delete.
  expect((await fetch(`${urls[0]}/cache/team/poisoned`, { method: 'DELETE' })).status).toBe(503);
  group.signal('master-2', 'SIGCONT');
  await expect.poll(() => lookUp(0)).toEqual(['value', 'hit', 'immutable']);
  await group.kill('master-1');
  await expect.poll(() => lookUp(1)).toEqual([404, 'NotFound', 'immutable']);
});

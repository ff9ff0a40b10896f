// Which callers can stop a node that has bootstrapped a group alone on an empty directory, and for how long.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { PeerService } from '../../../src/gen/cairn/raft/v1/peer_service_pb.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { textKey } from '../../../src/meta/keys.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { readNodeFile } from '../../../src/meta/raft/node-file.js';
import { raftProbationMilliseconds } from '../../../src/meta/raft/probation.js';
import { type StartedNode, startNode } from '../../support/cluster/raft-nodes.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const listen = { host: '127.0.0.1', port: 0 };
let directory: string;
let slow: ManualClock;
let one: StartedNode;

/** Real time, except for the period of probation. */
const clock: Clock = {
  now: () => systemClock.now(),
  monotonic: () => systemClock.monotonic(),
  after: (milliseconds, callback) =>
    (milliseconds === raftProbationMilliseconds ? slow : systemClock).after(milliseconds, callback),
};

async function start(metadata?: string): Promise<void> {
  const options = { name: 'one', listen, initialMembers: [{ name: 'one', address: '' }] };
  one = await startNode(directory, options, metadata, undefined, undefined, { clock });
  await one.node.requests.readable();
}

async function restart(): Promise<void> {
  await one.kv.close();
  await start();
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-probation-'));
  slow = new ManualClock();
});

afterEach(async () => {
  await one.kv.close();
  await rm(directory, { recursive: true, force: true });
});

const put = (key = 'key') =>
  one.kv.txn({ success: [{ kind: 'put', key: textKey(key), value: textKey('') }] }).then(() => 'written', errorCode);

/** Opens a stream as a member of another group does, and returns the outcome of a write after that. */
async function writeAfterCall(given: { to?: bigint; toName?: string } = {}): Promise<string> {
  const baseUrl = `http://${one.node.self.address}`;
  const sessionManager = new Http2SessionManager(baseUrl);
  const client = createClient(PeerService, createGrpcTransport({ baseUrl, sessionManager }));
  const stream = async function* () {
    yield { hail: { from: 2n, to: 1n, toName: 'one', groupId: 'theirs', ...given } };
  };
  await expect(client.exchange(stream())).rejects.toThrow();
  sessionManager.abort();
  // The node reads its accounts before it decides, and rejects this read once it has stopped.
  await one.node.requests.readable().catch(() => {});
  await one.node.isClosed();
  return put();
}

it.each([
  { name: 'its name', toName: 'one', want: 'unavailable' },
  { name: 'no name', toName: '', want: 'unavailable' },
  { name: 'another name, as with a mistyped address', toName: 'two', want: 'written' },
])('after a call that expects $name, a write is $want', async ({ toName, want }) => {
  await start();
  await writeAfterCall({ toName });
  await expect.poll(() => put(), { timeout: 30_000 }).toBe(want);
});

it('stays stopped until a restart, and then still believes such a call', async () => {
  await start();
  await writeAfterCall();
  await expect.poll(() => put(), { timeout: 30_000 }).toBe('unavailable');
  slow.advance(raftProbationMilliseconds);
  expect(await put()).toBe('unavailable');
  await restart();
  expect(await put()).toBe('written');
  await writeAfterCall();
  await expect.poll(() => put(), { timeout: 30_000 }).toBe('unavailable');
});

it('believes no call once it has run for the period of probation, also after a restart', async () => {
  await start();
  slow.advance(raftProbationMilliseconds);
  expect(await writeAfterCall()).toBe('written');
  await expect
    .poll(() => readNodeFile(nodeFileSystem, join(directory, 'one')))
    .not.toMatchObject({ isOnProbation: true });
  await restart();
  expect(await writeAfterCall()).toBe('written');
});

it('believes no call that knows its id, as the former members do after a recovery', async () => {
  await start();
  expect(await writeAfterCall({ to: BigInt(one.node.self.id) })).toBe('written');
});

it('believes no call once it has an account', async () => {
  await start();
  expect(await put('auth/account/root')).toBe('written');
  expect(await writeAfterCall()).toBe('written');
});

it('believes no call once another node has joined', async () => {
  await start();
  const two = await startNode(directory, { name: 'two', listen, join: [one.node.self.address], votes: false });
  expect(await writeAfterCall().finally(() => two.kv.close())).toBe('written');
});

it("believes no call if it has begun with a single server's metadata", async () => {
  const metadata = join(directory, 'meta');
  await (await LevelKv.open({ directory: metadata, nodeId: 'one' })).close();
  await start(metadata);
  expect(await writeAfterCall()).toBe('written');
});

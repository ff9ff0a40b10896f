// The rules for unary Connect calls, which both handlers enforce. The differential test compares their responses.

import { once } from 'node:events';
import { connect } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { AnonymousRequests } from '../../../../src/api/auth/anonymous-requests.js';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { CairnError } from '../../../../src/base/errors.js';
import { callLimits } from '../../../../src/base/limits/call.js';
import { connectionLimits } from '../../../../src/base/limits/connection.js';
import { KvState } from '../../../../src/meta/kv-state.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { MemoryRowDb } from '../../../support/metadata/memory-row-db.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { type GivenDeps, startRpcServer } from '../rpc-server.js';

const path = '/cairn.v1.BlobService/FindMissing';
const admit = () => Promise.reject(new CairnError('unauthenticated', 'no credentials'));
const { bytesMax } = callLimits.listMessage;

describe.each([true, false])('a unary Connect call (fast path: %s)', (withFastPath) => {
  async function start(given: GivenDeps) {
    const server = await startRpcServer({ withFastPath, ...given });
    onTestFinished(() => server.stop());
    // The client accepts no response body.
    const session = connect(server.baseUrl, { settings: { initialWindowSize: 0 } }).on('error', () => {});
    onTestFinished(() => session.destroy());
    const head = { ':method': 'POST', ':path': path, 'content-type': 'application/proto' };
    return { server, call: (headers = {}) => session.request({ ...head, ...headers }).on('error', () => {}) };
  }

  it.each([
    { name: 'declares too many bytes', headers: { 'content-length': bytesMax + 1 }, bytes: 1 },
    { name: 'sends too many bytes', bytes: bytesMax + 1 },
    { name: 'exceeds the memory budget', bytes: 200_000, budgetBytes: 100_000 },
  ])('is refused before its end if it $name', async ({ headers, bytes, budgetBytes = 2 * bytesMax }) => {
    const { call } = await start({ messageBudget: new ByteBudget(budgetBytes) });
    const stream = call(headers);
    stream.write(Buffer.alloc(bytes));
    expect((await once(stream, 'response'))[0]).toMatchObject({ ':status': 429 });
  });

  it('is marked for the audit log if it is a transaction', async () => {
    const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'here');
    onTestFinished(() => kv.close());
    const { server } = await start({ kv });
    const headers = { 'content-type': 'application/proto', 'accept-encoding': 'identity' };
    await fetch(`${server.baseUrl}/cairn.v1.MetaService/CommitTxn`, { method: 'POST', headers });
    await expect.poll(() => server.calls).toMatchObject([{ code: 'ok', audit: { event: 'cluster' } }]);
  });

  it('counts as anonymous while its refusal is unread', async () => {
    const { call } = await start({ admit, anonymous: new AnonymousRequests(1, 1) });
    const first = call().end();
    await once(first, 'response');
    call().end();
    await expect.poll(() => first.closed).toBe(true);
  });

  it('loses its HTTP/1.1 connection if its body stalls after a refusal', async () => {
    const clock = new ManualClock();
    const { server } = await start({ admit, clock });
    const socket = connectTcp(server.port, '127.0.0.1').on('error', () => {});
    socket.write(`POST ${path} HTTP/1.1\r\nhost: a\r\ncontent-type: application/proto\r\ncontent-length: 9\r\n\r\n`);
    expect(String(await once(socket, 'data'))).toContain(' 401 ');
    const isClosedLater = () => {
      clock.advance(connectionLimits.lingerSilentMilliseconds);
      return socket.closed;
    };
    await expect.poll(isClosedLater).toBe(true);
  });
});

// Gradle gets success for an entry that the server will not keep. Other clients get the error.

import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { discardLogMilliseconds, gradleDiscards } from '../../../../src/api/gateway/http-cache/gradle-discards.js';
import type { Exchange } from '../../../../src/api/http/exchange.js';
import { CairnError, type ErrorCode } from '../../../../src/base/errors.js';
import { HeldClock } from '../../../support/access/accounts.js';
import { directoryWithAccounts, startTestServer } from '../../../support/servers/tiers.js';

const gradle = 'Gradle/9.3.1 (Linux;6.1;amd64)';

it('discards and counts what is too large, does not fit, or would replace a write-once value', async () => {
  const { data, root, writer, reader } = await directoryWithAccounts();
  const server = await startTestServer({ data, gateways: ['http'], cache: { bytesMax: 2 ** 20, keepSeconds: 600 } });
  await (await server.client(root).access()).setNamespace({ namespace: 'once', isWriteOnce: true });
  await server.put('/cache/once/key', 'first', writer);
  await server.put('/cache/once/a.jar', 'first', writer);
  await server.put('/cache/nix/nar/leased', randomBytes(600_000), writer);
  const put = (path: string, size: number, agent: string, token = writer) =>
    server.status(path, { method: 'PUT', body: randomBytes(size), token, headers: { 'user-agent': agent } });

  for (const [path, size, code, status, kept] of [
    ['/cache/once/key', 10, 'already_exists', 409, 'first'],
    ['/cache/gradle/large', 2_000_000, 'too_large', 413, 404],
    ['/cache/gradle/full', 600_000, 'no_space', 413, 404],
  ] as const) {
    expect([await put(path, size, gradle), await put(path, size, 'ccache/4.9')]).toEqual([200, status]);
    expect(await server.get(path, writer)).toBe(kept);
    expect(await server.metric(`cairn_gradle_discarded_entries_total{code="${code}"}`, root)).toBe(1);
  }
  expect(await put('/cache/once/a.jar', 10, gradle)).toBe(409);
  expect(await put('/cache/gradle/key', 10, gradle, reader)).toBe(403);
  expect(await put('/cache/gradle/key', 10, gradle, 'wrong')).toBe(401);
});

it("acknowledges a writer's probe from sccache in maintenance, but no other write", async () => {
  const { data, root, writer, reader } = await directoryWithAccounts();
  const server = await startTestServer({ data, gateways: ['http'], nodeId: 'only' });
  expect(await server.status('/api/v1/nodes/only/maintenance', { method: 'POST', token: root })).toBe(200);
  const put = (key: string, token: string) => server.status(`/cache/web/${key}`, { method: 'PUT', body: 'x', token });
  expect([
    await put('.sccache_check', writer),
    await put('.sccache_check', reader),
    await put('a/key', writer),
  ]).toEqual([200, 403, 503]);
});

it('logs each cause once in a while, and does not hide a lockout', () => {
  const [clock, logged] = [new HeldClock(), [] as object[]];
  const respond = gradleDiscards({ clock, logger: { warn: (fields) => logged.push(fields) }, onDiscarded() {} });
  const exchange = { method: 'PUT', path: '/cache/g/k', isAdmitted: false, header: () => gradle, recordFailure() {} };
  const fail = (code: ErrorCode) => respond(exchange as unknown as Exchange, new CairnError(code, 'why'))?.status;
  expect((['no_space', 'no_space', 'unavailable', 'overloaded'] as const).map(fail)).toEqual([
    200,
    200,
    200,
    undefined,
  ]);
  clock.pass(discardLogMilliseconds);
  fail('no_space');
  expect(logged).toEqual(
    ['no_space', 'unavailable', 'no_space'].map((code) => ({ code, path: '/cache/g/k', reason: 'why' })),
  );
});

import { expect, it, onTestFinished, vi } from 'vitest';
import type { Connection } from '../../../src/cli/command/connection.js';
import { problemsOf } from '../../../src/cli/status/problems.js';
import { readServerState } from '../../../src/cli/status/server-state.js';
import { connect } from '../../../src/client/connect.js';
import { createLogger } from '../../../src/server/config/logger.js';
import { StartupListeners, startingListenMilliseconds } from '../../../src/server/health/startup-listeners.js';
import { freePorts } from '../../support/network/free-ports.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('names a missing certificate during a slow start, without a stack', async () => {
  const [clock, logger] = [new ManualClock(), createLogger('error')];
  const warn = vi.spyOn(logger, 'warn');
  const tls = { cert: 'absent.pem', key: 'absent.pem', clientCa: undefined };
  const listeners = new StartupListeners({
    config: { listen: [], tls, allowedHosts: [], corsOrigins: [] },
    clock,
    logger,
  });
  listeners.openLater();
  clock.advance(startingListenMilliseconds);
  await listeners.close();
  expect(warn.mock.calls).toEqual([[{ reason: expect.stringContaining('absent.pem') }, expect.any(String)]]);
});

/** Returns the URL of a server that is still starting. */
async function startingServer(protocol: 'all' | 's3' = 'all'): Promise<string> {
  const [clock, [port]] = [new ManualClock(), await freePorts(1)];
  const listen = [{ protocol, host: '127.0.0.1', port: port! }];
  const config = { listen, tls: undefined, allowedHosts: [], corsOrigins: [] };
  const listeners = new StartupListeners({ config, clock, logger: createLogger('silent') });
  onTestFinished(() => listeners.close());
  listeners.openLater();
  clock.advance(startingListenMilliseconds);
  return `http://127.0.0.1:${port}`;
}

it('tells a scraper that the server is starting, and refuses the metrics to other callers', async () => {
  const url = await startingServer();
  const read = (accept: string) => fetch(`${url}/metrics`, { headers: { accept } });
  await expect.poll(async () => (await read('text/plain;version=0.0.4')).text()).toContain('code="starting"');
  expect((await read('*/*')).status).toBe(503);
});

it('tells an S3 client in XML that the server is starting', async () => {
  const url = await startingServer('s3');
  const put = () => fetch(`${url}/files/a`, { method: 'PUT', body: 'a' });
  await expect.poll(async () => (await put()).text()).toContain('<Code>ServiceUnavailable</Code>');
});

it('tells a gRPC client that the server is starting', async () => {
  const url = await startingServer();
  await expect.poll(async () => (await fetch(`${url}/livez`)).status).toBe(200);
  const client = connect(url, { retryCount: 0 });
  onTestFinished(() => client.close());
  const starting = { code: 'unavailable', message: expect.stringContaining('is starting') };
  await expect((await client.streams()).status('log')).rejects.toMatchObject(starting);
});

it("gives `cairn status` the node's own fault in place of its silent peers", async () => {
  const [clock, [port]] = [new ManualClock(), await freePorts(1)];
  const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: port! }];
  const config = { listen, tls: undefined, allowedHosts: [], corsOrigins: [] };
  const listeners = new StartupListeners({ config, clock, logger: createLogger('silent') });
  onTestFinished(() => listeners.close());
  listeners.awaited = ['n2', 'n3'];
  listeners.fault = { code: 'wrong_address', message: 'the cause', advice: 'the remedy' };
  listeners.openLater();
  clock.advance(startingListenMilliseconds);
  const connection = { url: `http://127.0.0.1:${port}`, options: {} } as Connection;
  const read = () => readServerState(connection, new AbortController().signal, false);
  await expect.poll(async () => problemsOf(await read(), undefined)).toMatchObject([listeners.fault]);
  expect((await read()).readiness.waiting_for).toEqual([]);
});

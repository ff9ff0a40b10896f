// An upstream and a tier in this process, with a proxy between them that a test can cut or stall.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { transportOver } from '../../../src/client/grpc/connect-transport.js';
import { openNodeTransport } from '../../../src/client/node-transport.js';
import { TierClient } from '../../../src/client/services/tier-client.js';
import type { ServerConfig, UpstreamConfig } from '../../../src/server/config/config.js';
import { withOfflineAccounts } from '../../../src/server/offline/offline-accounts.js';
import { startCuttingProxy } from '../network/cutting-proxy.js';
import type { DrivenServer } from './driven-server.js';
import { type Served, serve } from './served.js';

export interface CacheRequest {
  readonly method?: string;
  readonly body?: string | Uint8Array<ArrayBuffer>;
  readonly token?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A server that is closed when the test ends. */
export interface TestServer extends Served, Pick<DrivenServer, 'runTasks'> {
  readonly data: string;
  request(path: string, request?: CacheRequest): Promise<Response>;
  status(path: string, request?: CacheRequest): Promise<number>;
  /** The body of a successful GET, or else its status. */
  get(path: string, token?: string): Promise<string | number>;
  /** Expects success. */
  put(path: string, body: string | Uint8Array<ArrayBuffer>, token?: string): Promise<void>;
  metric(name: string, token?: string): Promise<number>;
  client(token?: string): ReturnType<typeof connect>;
  tierClient(token: string): TierClient;
}

export async function testDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-tier-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  return directory;
}

export async function startTestServer(settings: Partial<ServerConfig>): Promise<TestServer> {
  const data = settings.data ?? (await testDirectory());
  const served = await serve(undefined, { durability: 'memory', ui: false, ...settings, data });
  onTestFinished(() => served.server.close());
  const request: TestServer['request'] = (path, { token, headers, ...rest } = {}) =>
    fetch(served.url + path, { ...rest, headers: { ...headers, ...(token && { authorization: `Bearer ${token}` }) } });
  const status: TestServer['status'] = async (path, how) => {
    const response = await request(path, how);
    await response.arrayBuffer();
    return response.status;
  };
  const get: TestServer['get'] = async (path, token = '') => {
    const response = await request(path, { token });
    const text = await response.text();
    return response.ok ? text : response.status;
  };
  return {
    ...served,
    data,
    runTasks: served.server.runTasks,
    request,
    status,
    get,
    put: async (path, body, token = '') => expect(await status(path, { method: 'PUT', body, token })).toBeLessThan(300),
    async metric(name, token) {
      const lines = String(await get('/metrics', token)).split('\n');
      return Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length));
    },
    tierClient(token) {
      const transport = openNodeTransport(served.url, { token });
      onTestFinished(() => transport.close());
      return new TierClient(transportOver(transport));
    },
    client(token) {
      const client = connect(served.url, { token, retryCount: 0 });
      onTestFinished(() => client.close());
      return client;
    },
  };
}

export function startTier(upstream: UpstreamConfig, settings: Partial<ServerConfig> = {}): Promise<TestServer> {
  return startTestServer({ upstream, cache: { bytesMax: 2 ** 30, keepSeconds: 1, whenFull: 'evict' }, ...settings });
}

/** Creates the accounts `root`, `office`, `ci` and `developer` in a new data directory, and a token for each. */
export async function directoryWithAccounts() {
  const data = await testDirectory();
  return withOfflineAccounts({ data, make: true }, async (admin) => {
    const tokenOf = async (name: string, role: 'admin' | 'writer' | 'reader') => {
      await admin.addAccount({ name, roles: [role] });
      return (await admin.createToken({ account: name })).token;
    };
    const [root, office] = [await tokenOf('root', 'admin'), await tokenOf('office', 'writer')];
    return { data, root, office, writer: await tokenOf('ci', 'writer'), reader: await tokenOf('developer', 'reader') };
  });
}

export interface TiersOptions {
  readonly central?: Partial<ServerConfig>;
  readonly tier?: Partial<ServerConfig>;
  /** The tier's own token. */
  readonly token?: string;
}

export async function startTiers({ token, ...settings }: TiersOptions = {}) {
  const central = await startTestServer({ gateways: ['bazel', 'http', 'turbo', 'nx', 'lfs'], ...settings.central });
  const link = await startCuttingProxy(central.url);
  onTestFinished(() => link.close());
  const upstream = { urls: [link.url], token };
  const tier = await startTier(upstream, settings.tier);
  const expectConnected = (isConnected: boolean, caller?: string) =>
    expect.poll(() => tier.metric('cairn_upstream_connected', caller)).toBe(Number(isConnected));
  return {
    central,
    tier,
    link,
    upstream,
    expectConnected,
    /** The upstream's connections end, as when its process is killed. */
    cut() {
      link.refuses = true;
      link.cutAll();
    },
    /** The upstream's connections stay open, but nothing more arrives. */
    freeze() {
      link.bytesUntilStall = -1;
    },
    restore() {
      link.refuses = false;
      link.bytesUntilStall = Number.POSITIVE_INFINITY;
    },
  };
}

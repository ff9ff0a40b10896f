// The server and the command beside OpenTelemetry's agent, which wraps Node's modules in every thread.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { madeDirectory, run } from '../clients/toolchains.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { testDirectory } from '../support/servers/tiers.js';

const agent = '@opentelemetry/auto-instrumentations-node';

it('serves forwarded and direct requests, which the agent traces', async () => {
  const prefix = join(madeDirectory, 'tracing-agent');
  await run('npm', ['install', '--prefix', prefix, '--ignore-scripts', '--no-audit', '--no-fund', `${agent}@0.85`]);
  const exported: Buffer[] = [];
  const collector = createServer((request, response) => {
    request.on('data', (piece) => exported.push(piece)).on('end', () => response.end());
  }).listen(0, '127.0.0.1');
  await once(collector, 'listening');
  onTestFinished(() => void collector.close());
  const env = {
    NODE_OPTIONS: `--require ${agent}/register`,
    NODE_PATH: join(prefix, 'node_modules'),
    // The default detectors query the metadata services of clouds.
    OTEL_NODE_RESOURCE_DETECTORS: 'none',
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
  };
  const cwd = await testDirectory();
  const server = await startCairnServer(['--data', join(cwd, 'data'), '--workers', '1'], {
    env,
    ownProcess: true,
    program: join(projectRoot, 'bin/cairn'),
  });
  onTestFinished(async () => void (await server.stop()));

  for (const path of ['/livez', '/healthz', '/metrics', '/', '/api/v1/files']) {
    expect((await fetch(server.url + path, { headers: { accept: 'text/html, */*' } })).status, path).toBe(200);
  }
  const content = randomBytes(3_000_000);
  await writeFile(join(cwd, 'a'), content);
  for (const args of [
    ['file', 'put', 'a'],
    ['put', 'a'],
  ]) {
    expect(await runCairn(args, { server: server.url, cwd, env, asInstalled: true })).toMatchObject({ code: 0 });
  }
  expect(Buffer.from(await (await fetch(`${server.url}/files/a`)).arrayBuffer())).toEqual(content);
  await expect.poll(() => Buffer.concat(exported).includes('@opentelemetry/instrumentation-http')).toBe(true);
});

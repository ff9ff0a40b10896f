// An application with the stock Connect clients from npm, its page, and a server with accounts that allows the page.

import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { password } from '../support/access/accounts.js';
import { servePage } from '../support/browser/browser.js';
import { installedCairn } from '../support/browser/open-page.js';
import { documentedFlags } from '../support/network/documented-proxies.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { run } from './toolchains.js';

/** What the functions of stock-page.js return. */
export const tourResults = {
  coreCalls: ['missing', 'Unauthenticated', 'missing', 'stored', 'AlreadyExists', 'Cairn'],
  unaryCalls: ['Unauthenticated', 'Cairn'],
};

/** A script for pages. Chromium copies each request body to Playwright as text, unless it is a Blob. */
export const sendBodiesAsBlobs = `{
  const send = fetch;
  window.fetch = (url, request) => send(url, { ...request, body: new Blob([request.body]) });
}`;

export type StockApplication = Awaited<ReturnType<typeof startStockApplication>>;

/** The clients have the version of the examples by default. The account is `root`. */
export async function startStockApplication(version?: string, pageModule = 'stock-page.js') {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-stock-'));
  const { cairn: _, ...dependencies } = JSON.parse(readProjectFile('examples/connect-node/package.json')).dependencies;
  for (const name of ['connect', 'connect-node', 'connect-web'])
    dependencies[`@connectrpc/${name}`] = version ?? dependencies['@connectrpc/connect'];
  await writeFile(join(directory, 'package.json'), JSON.stringify({ type: 'module', dependencies }));
  await run('npm', ['install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'], [0], {
    cwd: directory,
  });
  const copy = (from: string, to: string) => cp(join(projectRoot, from), join(directory, to), { recursive: true });
  for (const path of ['package.json', 'dist/library']) await copy(path, `node_modules/cairn/${path}`);
  await copy('examples/connect-node/sync.js', 'sync.js');
  await copy(`test/clients/${pageModule}`, 'page.js');
  const hooks = { onInterrupt() {} };
  const page = await servePage(pathToFileURL(join(directory, 'page.js')).href, {
    '/interrupt': () => {
      hooks.onInterrupt();
      return '';
    },
  });

  const data = ['--data', join(directory, 'data')];
  await runCairn(['user', 'add', 'root', '--role', 'admin', ...data], { input: `${password}\n` });
  const flags = [...data, ...documentedFlags(), '--workers', '1', '--cors-origin', page.origin];
  const server = await startCairnServer(flags, { ownProcess: true, program: installedCairn });
  const asRoot = { server: server.url, env: { CAIRN_PASSWORD: password } };
  const token = (await runCairn(['token', 'create', '--user', 'root'], asRoot)).stdout.trim();
  return {
    directory,
    token,
    hooks,
    pageUrl: page.origin,
    serverUrl: server.url,
    /** The expression that calls a function of the page. */
    tour: (name: string, baseUrl: string, option?: unknown) =>
      `tour.${name}(...${JSON.stringify([{ baseUrl, token }, option])})`,
    get: (path: string) => fetch(server.url + path, { headers: { authorization: `Bearer ${token}` } }),
    async stop() {
      page.close();
      await server.stop();
      await rm(directory, { recursive: true });
    },
  };
}

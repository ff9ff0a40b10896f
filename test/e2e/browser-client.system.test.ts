// The library in a real browser, bundled by vite into a cross-origin page, and logged in to the server.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { browserProgram, type Page, servePage, whileOpen } from '../support/browser/browser.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { flipInSevens } from '../support/network/flip-in-sevens.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';

const account = { user: 'bob', password: 'correct horse' };
let url = '';
let corruptingUrl = '';
let page: Page;

beforeAll(async () => {
  page = await servePage('./client-page.js', { '/task': () => JSON.stringify({ url, corruptingUrl, ...account }) });
});

afterAll(() => page.close());

it('is bundled without Node APIs', () => {
  expect(page.script).toContain('blake3:');
  // A package may test for `Buffer`, but must not depend on it.
  expect(page.script.match(/['"`]node:\w+|(?<!\.)\bBuffer\b|\bsetImmediate\(|__vite-browser-external/g)).toBeNull();
});

describeWith('Chromium', 'chromium', browserProgram, (program) => {
  it('stores and reads blobs, trees and files, and rejects bytes corrupted in transit', async () => {
    const home = await mkdtemp(join(tmpdir(), 'cairn-page-'));
    const [data, tree] = [join(home, 'data'), join(home, 'tree')];
    await runCairn(['user', 'add', account.user, '--role', 'writer', '--data', data], { input: account.password });
    const server = await startCairnServer(['--data', data, '--cors-origin', page.origin]);
    const proxy = await startCuttingProxy(server.url);
    try {
      await mkdir(join(tree, 'a'), { recursive: true });
      await writeFile(join(tree, 'a/b.txt'), 'in a tree');
      const env = { CAIRN_PASSWORD: account.password };
      const synced = await runCairn(['sync', tree, '--name', 'docs', '--user', 'bob'], { server: server.url, env });
      expect(synced).toMatchObject({ code: 0 });
      url = server.url;
      corruptingUrl = proxy.url;
      // Corrupts every piece of a blob that contains a run of sevens.
      proxy.alter = (bytes) => flipInSevens(0)(bytes);
      expect(JSON.parse(await whileOpen(program, page.origin, page.report))).toEqual({
        digest: 'blake3:ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f',
        part: 'ell',
        isMissing: 0,
        again: true,
        bytes: 3_000_000,
        proven: 2_000_000,
        believed: 2_000_000,
        refuted: 'corrupt',
        paths: ['a/b.txt'],
        read: 'in a tree',
        names: ['a "quoted" 文件'],
        type: 'image/x-test',
        downloaded: 3_000_000,
        end: [7, 7],
        refused: 'not_found',
        unknown: 'not_found',
      });
    } finally {
      await proxy.close();
      await server.stop();
      await rm(home, { recursive: true });
    }
  });
});

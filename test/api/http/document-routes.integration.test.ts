// The manual below `/docs`: every file of it, and paths that try to leave it.

import { readFile } from 'node:fs/promises';
import { get } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { projectRoot } from '../../support/runner/project-root.js';
import { projectFiles } from '../../support/runner/source-tree.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

let served: Served;

beforeAll(async () => {
  served = await serve(new WatchedStore(), { ui: false });
});
afterAll(() => served.server.close());

/** Sends the path as it is written. `fetch` would resolve its dot segments first. */
const statusOf = (path: string) =>
  new Promise((resolve, reject) => {
    get(served.url, { path, agent: false }, (response) => resolve(response.resume().statusCode)).on('error', reject);
  });

it('serves every page and image of the manual', async () => {
  for (const path of projectFiles().filter((each) => each.startsWith('docs/'))) {
    const response = await fetch(`${served.url}/${path}`, { redirect: 'manual' });
    const isEqual = Buffer.from(await response.arrayBuffer()).equals(await readFile(join(projectRoot, path)));
    const type = path.endsWith('.png') ? 'image/png' : 'text/plain; charset=utf-8';
    expect([path, response.headers.get('content-type'), isEqual]).toEqual([path, type, true]);
  }
});

it.each(['CHANGELOG', 'README', 'SECURITY'])('serves %s.md', async (name) => {
  const response = await fetch(`${served.url}/docs/${name}.md`);
  expect([response.status, /^# /m.test(await response.text())]).toEqual([200, true]);
});

it.each([
  '',
  'NONE.md',
  'package.json',
  'guides',
  'guides/',
  'guides/README.md',
  '../README.md',
  '%2e%2e/README.md',
  '..%2FREADME.md',
  '..\\README.md',
  '/README.md',
  'guides/../../README.md',
  'guides/..%2F..%2FREADME.md',
  'deploy/README.md',
  'README.md%00',
  `${'a'.repeat(300)}.md`,
])('serves nothing for %j', async (path) => {
  expect(await statusOf(`/docs/${path}`)).toBe(404);
});

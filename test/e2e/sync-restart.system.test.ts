// End-to-end test on real files: syncs part of node_modules, restarts the server, and checks out an identical tree
// elsewhere. A later sync uploads only the changes.

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFile, cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { protocolLimits } from '../../src/base/limits/protocol.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const modules = fileURLToPath(new URL('../../node_modules', import.meta.url));
const parts = ['.bin', '@connectrpc', '@types', 'commander', 'piscina'];

interface Summary {
  readonly tree: string;
  readonly files: number;
  readonly filesRead: number;
  readonly blobsMissing: number;
  readonly blobsUploaded: number;
  readonly bytesUploaded: number;
}

const directory = suiteDirectory('sync-restart');
let source: string;
let server: CairnServerProcess;

beforeAll(async () => {
  source = join(directory, 'source');
  await mkdir(source);
  for (const part of parts) {
    await cp(join(modules, part), join(source, part), { recursive: true, verbatimSymlinks: true });
  }
  // Adds one file that is stored as a large blob to the many small ones.
  await writeFile(join(source, 'large'), randomBytes(3_000_000));
  server = await startCairnServer(['--data', join(directory, 'data')]);
});

afterAll(() => server.stop());

async function restart(): Promise<void> {
  expect(await server.stop()).toBe(0);
  server = await startCairnServer(['--data', join(directory, 'data')]);
}

const cache = () => ({ XDG_CACHE_HOME: join(directory, 'cache') });

async function sync(): Promise<Summary> {
  const env = cache();
  const { code, stdout, stderr } = await runCairn(['sync', source, '--json'], { server: server.url, env });
  expect(code, stderr).toBe(0);
  return JSON.parse(stdout.trimEnd().split('\n').at(-1)!) as Summary;
}

/** Checks the tree out into a new directory, which must hold exactly what was synced. */
async function expectCheckout(tree: string, name: string): Promise<void> {
  const copy = join(directory, name);
  const { code, stderr } = await runCairn(['checkout', tree, copy], { server: server.url, env: cache() });
  expect(code, stderr).toBe(0);
  // Fails with a list of the differences.
  execFileSync('diff', ['-r', '-x', '.cairn', '--no-dereference', source, copy]);
}

describe('cairn sync of part of node_modules', () => {
  it('survives a restart, and uploads only what has changed', async () => {
    const first = await sync();
    expect(first.files).toBeGreaterThan(500);
    expect(first.blobsUploaded).toBe(first.blobsMissing);
    await restart();
    await expectCheckout(first.tree, 'first');

    expect(await sync()).toMatchObject({ tree: first.tree, blobsMissing: 0, blobsUploaded: 0, bytesUploaded: 0 });

    const changed = join(source, 'commander/package.json');
    await appendFile(changed, '\n');
    const second = await sync();
    expect(second).toMatchObject({ files: first.files });
    expect(second.tree).not.toBe(first.tree);
    // The file, and one node of each level of the tree.
    expect(second.blobsUploaded).toBeLessThan(6);
    expect(second.bytesUploaded).toBeLessThan(protocolLimits.treeNodeBytesMax);
    await restart();
    await expectCheckout(second.tree, 'second');
  });
});

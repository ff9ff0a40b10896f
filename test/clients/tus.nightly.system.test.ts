// Tests tus with a Python client. `tus-routes.integration.test.ts` uses the JavaScript one.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { describeWith } from '../support/runner/shared.js';
import { FileServer } from '../support/servers/file-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { clientsDirectory, installed, pythonCommand, pythonProgram, run } from './toolchains.js';

const content = Buffer.from(seededRandom(5).bytes(2_500_000));
let server: FileServer;
let directory: string;

beforeAll(async () => {
  server = await FileServer.start();
  directory = await mkdtemp(join(tmpdir(), 'cairn-tuspy-'));
});
afterAll(async () => {
  await server.close();
  await rm(directory, { recursive: true });
});

describeWith('tuspy', pythonCommand, installed(pythonCommand), () => {
  it('uploads in chunks, and resumes at the stored offset', async () => {
    const path = join(directory, 'file');
    await writeFile(path, content);
    const endpoint = `${server.url}/api/v1/tus/`;
    await run(await pythonProgram(), [join(clientsDirectory, 'python/upload.py'), endpoint, path, 'größe.bin']);
    const { data } = await server.call('GET', `/api/v1/files?prefix=${encodeURIComponent('größe')}`);
    const { body } = await server.ask('GET', `/api/v1/files/${data?.files?.[0]?.file_id}`);
    expect(body.equals(content)).toBe(true);
  });
});

// Restores of items that a snapshot does not list by themselves: folders and chunks.

import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { formatHash } from '../../../src/base/digest.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { allClaims } from '../../../src/savings/claim-rows.js';
import { withInsertion } from '../../support/content/text-bytes.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../../support/protocols/multipart.js';
import { startTestServer, testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

async function start() {
  const server = await startTestServer({});
  return {
    server,
    repository: await testDirectory(),
    run: (...args: string[]) => runCairn(args, { server: server.url }),
  };
}

/** Overwrites the start of these bytes wherever the blobs have them. */
async function damage(data: string, bytes: Uint8Array): Promise<void> {
  for (const folder of ['log', 'large']) {
    for (const entry of await readdir(join(data, folder), { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      const at = entry.isFile() ? (await readFile(path)).indexOf(bytes) : -1;
      if (at < 0) continue;
      const file = await open(path, 'r+');
      await file.write('damage', at).finally(() => file.close());
    }
  }
}

it('restores the files in and below a folder', async () => {
  const { server, repository, run } = await start();
  for (const name of ['a/x', 'a/sub/y', 'ab']) {
    const body = new Uint8Array(formOf({ name, content: Buffer.from(name) }));
    await server.status('/api/v1/files', { method: 'POST', body, headers: formHeaders });
  }
  await run('backup', repository);
  await run('file', 'rm', '-r', '--yes', 'a/');
  expect(await run('restore', repository, 'a/')).toMatchObject({ code: 0, stdout: 'file\ta/sub/y\t1\nfile\ta/x\t1\n' });
  expect(await server.get('/files/a/sub/y')).toBe('a/sub/y');
  // S3 tools write an empty marker for a folder.
  await server.status('/files/a%2F', { method: 'PUT', body: '' });
  await run('backup', repository);
  await run('file', 'rm', '-r', '--yes', 'a/');
  expect((await run('restore', repository, 'a/')).stdout).toBe('file\ta/\t1\nfile\ta/sub/y\t1\nfile\ta/x\t1\n');
  expect(await run('restore', repository, 'none/')).toMatchObject({ code: exitCodes.notFound });
});

it.each(['chunk', 'manifest'])('restores what scrub lists after damage to a %s', async (part) => {
  const { server, repository, run } = await start();
  const client = server.client();
  const original = seededRandom(1).bytes(4_000_000);
  const contents = [original, withInsertion(original, 'edit')];
  const blobs = await Promise.all(contents.map(async (bytes) => formatHash((await client.put(bytes)).digest.hash)));
  await run('gc');
  await run('backup', repository);
  const { value: claim } = await allClaims(await client.metadata()).next();
  await damage(
    server.data,
    part === 'chunk' ? original.subarray(-1000, -900) : (await run('get', formatHash(claim.manifest.root))).bytes,
  );
  const listed = (await run('scrub', '--now')).stdout.match(/^blake3:\w+/gm)!;
  expect(listed.filter((digest) => !blobs.includes(digest))).toHaveLength(1);
  expect(await run('restore', repository, ...listed)).toMatchObject({ code: 0, stderr: '' });
  for (const [at, blob] of blobs.entries()) expect((await run('get', blob)).bytes.equals(contents[at]!)).toBe(true);
  if (part === 'manifest') await run('gc');
  expect(await run('scrub', '--now')).toMatchObject({ code: 0 });
});

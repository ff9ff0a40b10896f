// The build of a fork has no token. It gets hits from a public namespace, directly and through a tier.

import { expect, it } from 'vitest';
import { placeholderToken } from '../../../src/api/auth/credentials.js';
import { hashHex } from '../../../src/base/digest.js';
import { newOutput, toolJobs } from '../../support/build-caches/build-tool-jobs.js';
import { directoryWithAccounts, startTiers } from '../../support/servers/tiers.js';

async function start(publicBlobs = false) {
  const { data, root, office, writer } = await directoryWithAccounts();
  const { central, tier } = await startTiers({ central: { data, publicBlobs }, token: office });
  await (await central.client(root).access()).setNamespace({ namespace: 'web/main', isPublic: true });
  await expect.poll(() => tier.get('/cache/web/main/absent')).toBe(404);
  return { central, tier, writer };
}

it.each([false, true])(
  'gives the tools their hits without a token, and no other namespace; --public-blobs: %s',
  async (publicBlobs) => {
    const { central, tier, writer } = await start(publicBlobs);
    for (const [tool, open] of Object.entries(toolJobs)) {
      for (const name of ['web/main', 'web/private']) await (await open(central, writer, name)).upload(newOutput());
      for (const server of [central, tier]) {
        const isHit = async (token: string, name: string) =>
          (await open(server, token, name)).isHit().catch(() => false);
        const hits = [isHit(placeholderToken, 'web/main'), isHit('', 'web/main')];
        const refused = [isHit(placeholderToken, 'web/private'), isHit('wrong', 'web/main')];
        // These read their outputs by digest. A tier looks up those of a result with its own token.
        const isServed = publicBlobs || !(tool === 'directory' || (tool === 'bazel' && server === central));
        expect(await Promise.all([...hits, ...refused]), tool).toEqual([isServed, isServed, false, false]);
      }
    }
  },
);

it.each([false, true])(
  'a tier serves a blob by its digest only if its upstream does; --public-blobs: %s',
  async (publicBlobs) => {
    const { tier, writer } = await start(publicBlobs);
    const path = `/blobs/${hashHex((await tier.client(writer).put(Buffer.from('private'))).digest.hash)}`;
    expect(await tier.status(path)).toBe(publicBlobs ? 200 : 401);
  },
);

it('stores nothing for such a caller, and gives Nx a status on which it continues', async () => {
  const { central, tier } = await start();
  for (const server of [central, tier]) {
    const put = (path: string, authorization: string) =>
      server.status(path, { method: 'PUT', body: 'poison', headers: { authorization } });
    for (const authorization of ['Bearer ', `Bearer ${placeholderToken}`])
      expect([
        await put('/nx/web/main/v1/cache/1', authorization),
        await put('/cache/web/main/1', authorization),
      ]).toEqual([403, 401]);
    expect(await put('/nx/web/main/v1/cache/1', 'Bearer wrong')).toBe(401);
    expect([await server.get('/nx/web/main/v1/cache/1'), await server.get('/cache/web/main/1')]).toEqual([404, 404]);
  }
});

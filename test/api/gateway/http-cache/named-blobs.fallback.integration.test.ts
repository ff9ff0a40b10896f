// Nix skips the upload of an archive that its namespace's fallback has.

import { expect, it } from 'vitest';
import { directoryWithAccounts, startTiers } from '../../../support/servers/tiers.js';

it("finds the archive of a narinfo wherever the caller's own request would", async () => {
  const { data, root, office, writer } = await directoryWithAccounts();
  const { central, tier } = await startTiers({ central: { data }, token: office });
  const admin = central.client(root);
  await (await admin.access()).setNamespace({ namespace: 'web/pr/*', fallback: 'web/main' });
  const grants = [{ namespace: 'web/pr/7', operations: ['read'] }];
  const { token: narrow } = await (await admin.accounts()).createToken({ account: 'ci', grants });
  const info = `/cache/web/pr/7/${'a'.repeat(32)}.narinfo`;
  await central.put('/cache/web/main/nar/1.nar', 'archive', writer);
  await central.put(info, 'URL: nar/1.nar\n', writer);
  await (await admin.access()).setNamespace({ namespace: 'web/main', fallback: 'web/base' });
  const chained = `${'b'.repeat(32)}.narinfo`;
  await central.put('/cache/web/base/nar/2.nar', 'archive', writer);
  await central.put(`/cache/web/main/${chained}`, 'URL: nar/2.nar\n', writer);
  for (const server of [central, tier]) {
    expect(await server.status(`/cache/web/main/${chained}`, { token: writer })).toBe(200);
    expect(await server.status(`/cache/web/pr/7/${chained}`, { token: writer })).toBe(404);
    const statuses = (token: string) =>
      Promise.all([info, '/cache/web/pr/7/nar/1.nar'].map((path) => server.status(path, { token })));
    expect([await statuses(writer), await statuses(narrow)]).toEqual([
      [200, 200],
      [404, 404],
    ]);
  }
});

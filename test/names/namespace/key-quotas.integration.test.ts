// Which cache keys a quota deletes.

import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { directoryWithAccounts, startTestServer } from '../../support/servers/tiers.js';

it.each([
  { name: 'the older key for one that fits the quota only alone', bytes: 9800, want: [404, 200] },
  { name: 'only the new key if it exceeds the quota', bytes: 10_100, want: [200, 404] },
])('deletes $name', async ({ bytes, want }) => {
  const { data, root } = await directoryWithAccounts();
  const server = await startTestServer({ data, gateways: ['http'] });
  await (await server.client(root).access()).setNamespace({ namespace: 'web', quotaBytes: 10_000 });
  for (const [key, size] of Object.entries({ old: 300, new: bytes })) {
    await server.put(`/cache/web/${key}`, randomBytes(size), root);
    await server.runTasks();
  }
  const statuses = ['old', 'new'].map((key) => server.status(`/cache/web/${key}`, { token: root }));
  expect(await Promise.all(statuses)).toEqual(want);
});

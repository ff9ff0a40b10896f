// One team floods a cache through each write method, while another must still fill its share and keep it.

import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { operationOf } from '../../src/api/auth/principal.js';
import { floods } from '../support/access/floods.js';
import { readRouteRules, rulesThat } from '../support/access/permission-table.js';
import { everything, startTeams } from '../support/access/teams.js';
import { testDirectory } from '../support/servers/tiers.js';

const mib = 2 ** 20;
const cache = { bytesMax: 8 * mib, keepSeconds: 3600, whenFull: 'evict' } as const;
const quotas = { mobile: 3 * mib, web: 1.25 * mib };
const valueBytes = 500_000;

/** The access matrix checks that a team cannot call these. */
const needRole = [
  'BlockService/Truncate',
  'EventService/SyncEvents',
  'PUT /ac/{hash}',
  'PUT /v1/cache/{hash}',
  'StorageService/StreamWrite',
  'StorageService/Write',
];
const storeNoBlob = [
  'BlobService/GetUploadOffset',
  'ByteStream/QueryWriteStatus',
  'CacheService/CheckEntry',
  'DELETE /api/v1/tus/{upload_id}',
  'FileService/AbortFileUpload',
  'MKCOL /cache/{namespace}/{key...}',
  'POST /api/v1/uploads/check',
  'POST /lfs/{repository...}/locks',
  'POST /lfs/{repository...}/locks/verify',
  'POST /lfs/{repository...}/locks/{id}/unlock',
  'TreeService/CheckTreeQuota',
];

async function start() {
  const teams = await startTeams(await testDirectory(), { cache, workers: 0 });
  onTestFinished(() => teams.close());
  return teams;
}

it('has a flood for every write method', async () => {
  await readRouteRules((await start()).root);
  const writes = rulesThat((permission) => operationOf(permission) === 'write');
  const covered = new Set([...floods.flatMap(({ rules }) => rules), ...needRole, ...storeNoBlob]);
  expect([...covered].sort()).toEqual(
    writes.map((rule) => (rule.includes(' ') ? rule : rule.split('.').at(-1))).sort(),
  );
});

it.each(floods.map((flood) => [flood.rules[0], flood] as const))(
  '%s leaves another team its share',
  async (_, { write, isBatch }) => {
    const { root, scoped } = await start();
    const access = await root.client.access();
    for (const [namespace, quotaBytes] of Object.entries(quotas)) await access.setNamespace({ namespace, quotaBytes });
    // This waits for the first pass, with which the reservation of the first quota begins.
    await access.namespaces();
    const [web, mobile] = [await scoped({ web: everything }), await scoped({ mobile: everything })];
    const values = Array.from({ length: Math.floor(quotas.mobile / valueBytes) }, () => randomBytes(valueBytes));
    const fill = async (start: number, end: number) => {
      for (let key = start; key < end; key++) {
        await expect
          .poll(() => mobile.http(`PUT /cache/mobile/${key}`, values[key]))
          .toMatchObject({ status: 200, text: '' });
      }
    };

    await fill(0, values.length / 2);
    await write(web, 'web/first', randomBytes(valueBytes));
    if (!isBatch) await expect(write(web, 'web/large', randomBytes(quotas.web + 1))).rejects.toThrow();
    for (let sent = 0; sent < cache.bytesMax; sent += valueBytes) {
      // The flooding team may be refused, or lose a blob before it names it.
      await write(web, `web/${sent}`, randomBytes(valueBytes)).catch(() => {});
    }
    await fill(values.length / 2, values.length);
    for (const key of values.keys()) expect(await mobile.status(`HEAD /cache/mobile/${key}`)).toBe(200);
  },
);

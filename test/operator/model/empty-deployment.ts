// The model's fourth invariant: after everything is deleted, the space and the rows are those of an empty deployment.

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { rowsIn } from '../../../src/meta/within-ranges.js';
import { eventually } from './auditor.js';
import { codeOf, collect } from './connection.js';
import { namespaces, type World } from './world.js';

const emptyMillisecondsMax = 20_000;

/** The rows that outlast all data. */
const lastingPrefixes = [
  ...['auth/', 'file/count/', 'retain/epoch', 'retain/seen', 'cluster/event'],
  // They keep a returning node from bringing deleted blobs back.
  'retain/tombstones/',
  // A deleted tree's counter, so that its numbers never mean other content.
  'tree/deleted/',
  // For a day.
  'upload/done/',
  'file/deleted/number/',
  // The order of cache entries, until later saves clean it up.
  'retain/entries/',
  // The sessions and the commit log, until it is packed.
  'bucket/',
];

export async function rowsOf(world: World): Promise<string[]> {
  const rows = await collect(rowsIn(await world.admin.client.metadata(), prefixRange(textKey(''))));
  return rows
    .map(({ key }) => Buffer.from(key).toString('latin1'))
    .filter((key) => !lastingPrefixes.some((prefix) => key.startsWith(prefix)));
}

/** `rowsBefore` are those of the deployment before its first write. */
export async function expectEmptyAfterDeletion(world: World, rowsBefore: readonly string[]): Promise<void> {
  const via = world.admin;
  world.operator.logStep('== delete everything');
  for (const [{ kind, name }, versions] of world.state) {
    const [remove] = Object.values(kind.removals);
    if (remove === undefined || versions.length === 0) continue;
    await remove(via, name).catch((error) => (codeOf(error) === 'not_found' ? undefined : Promise.reject(error)));
  }
  const files = await via.files();
  for (const name of new Set((await collect(files.deleted())).map(({ file_name }) => file_name)))
    await files.purgeDeleted(name);
  const access = await via.client.access();
  for (const namespace of namespaces) {
    await access.setNamespace({ namespace, quotaBytes: 0, keep: {}, isWriteOnce: false, isPublic: false });
  }
  await eventually(emptyMillisecondsMax, async () => {
    // Collectable blobs are left to the collector.
    const parts = new Set((await collect(via.client.list({ partsOnly: true }))).map(({ hash }) => `${hash}`));
    const standalone = (await collect(via.client.list())).filter(({ hash }) => !parts.has(`${hash}`));
    // The list omits damaged blobs. A blob that has chunks protects them until the next attempt.
    const damaged = (await collect((await via.client.scrub()).damaged())).map(({ digest }) => digest);
    for (const digest of [...standalone, ...damaged]) await via.client.delete([digest]).catch(() => {});
    for (const server of world.servers) await world.operator.attempt(['gc'], { server });
    return findRemains(world, rowsBefore);
  });
}

async function findRemains(world: World, rowsBefore: readonly string[]): Promise<string | undefined> {
  const remains: string[] = (await rowsOf(world)).filter((key) => !rowsBefore.includes(key));
  for (const server of world.servers) {
    const { client } = world.root.at(server);
    const retention = await client.retention();
    for (const digest of await collect(client.list())) {
      const { neededBy, kept } = await retention.explain(digest);
      remains.push(`a ${kept ? 'standalone' : 'collectable'} blob of ${digest.size} bytes ${neededBy}`);
    }
    const usage = await client.usage();
    if (usage.blobs || usage.bytes || usage.deadBytes) remains.push(`the usage ${JSON.stringify(usage)}`);
    for (const { name, keys } of (await retention.namespaces()).namespaces) {
      if (keys > 0) remains.push(`${keys} keys of ${name}`);
    }
    // A server removes a staged file only later if another has ended its session.
    for (const folder of ['large', 'temp', ...(world.servers.length === 1 ? ['staging'] : [])]) {
      const entries = await readdir(join(server.data, folder), { recursive: true, withFileTypes: true }).catch(
        () => [],
      );
      remains.push(
        ...entries.filter((entry) => entry.isFile()).map(({ name }) => `${folder}/${name} on ${server.name}`),
      );
    }
  }
  return remains.length === 0 ? undefined : `after everything was deleted, these remain:\n${remains.join('\n')}`;
}

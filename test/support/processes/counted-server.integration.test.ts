import { appendFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { withDirectory } from '../stores/local-store.js';
import { workCounter } from './counted-server.js';

const marker = '/a/data/log/.metadata-known.new';

it.each([
  { synced: ['/a/data/log'], syncs: 1 },
  { synced: [marker, '/a/data/log'], syncs: 0 },
  { synced: [marker, '/a/data/log', '/a/data/log'], syncs: 1 },
  { synced: [marker, '/a/data/log/1', '/b/data/log'], syncs: 2 },
])("leaves only the sync for GC's marker out of the count of $synced", ({ synced, syncs }) =>
  withDirectory(async (directory) => {
    const { env, count } = workCounter(directory);
    const lines = synced.map((path) => `sync ${path}\n`).join('');
    expect(await count(() => appendFile(env.CAIRN_WORK_JOURNAL!, lines))).toMatchObject({ syncs });
  }),
);

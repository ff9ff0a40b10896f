// A real single server whose disk stops responding.

import { join } from 'node:path';
import { it } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { makeStallingDisks, stallingDisks } from '../../support/disk/stalling-disks.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';
import { withDirectory } from '../../support/stores/local-store.js';

describeWith('a single server whose disk stalls', 'Linux and cc', stallingDisks, () => {
  it.for([
    { name: 'the log', workers: '0', path: '/files/b', request: { method: 'PUT', body: 'other' } },
    { name: 'the metadata', workers: '0', path: '/files/old', request: { method: 'DELETE' } },
    { name: 'a large blob', workers: '1', path: '/blobs', request: { method: 'POST', body: new Uint8Array(8 * mib) } },
  ])('reports it, serves reads, and then finishes its write to $name', { concurrent: true }, (row, { expect }) =>
    withDirectory(async (directory) => {
      const { env, stall } = makeStallingDisks(directory);
      const data = join(directory, 'data');
      const server = await startCairnServer(['--data', data, '--workers', row.workers], { env, ownProcess: true });
      const { url } = server;
      const get = async (path: string) => (await fetch(url + path)).text();
      try {
        for (const name of ['a', 'old']) await fetch(`${url}/files/${name}`, { method: 'PUT', body: 'content' });
        const resume = stall('data');
        const writing = fetch(url + row.path, row.request).catch(() => undefined);
        await expect.poll(() => get('/healthz')).toContain('disk_stalled');
        expect((await runCairn(['status'], { server: url })).stdout).toContain(`the disk of ${data}`);
        expect([await get('/files/a'), (await fetch(`${url}/readyz`)).status]).toEqual(['content', 200]);
        resume();
        expect((await writing)?.ok).toBe(true);
        await expect.poll(() => get('/healthz')).toContain('serving');
      } finally {
        await server.stop('SIGKILL');
      }
    }),
  );
});

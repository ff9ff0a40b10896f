// A real node of a cluster whose disk stops responding.

import { join } from 'node:path';
import { it } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { RaftProcesses } from '../../support/cluster/raft-processes.js';
import { makeStallingDisks, stallingDisks } from '../../support/disk/stalling-disks.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';
import { withDirectory } from '../../support/stores/local-store.js';

describeWith('a node whose disk stalls', 'Linux and cc', stallingDisks, () => {
  it.for(['0', '1'])(
    'fails its probe and its calls until the disk returns, with %s workers',
    { concurrent: true },
    (workers, { expect }) =>
      withDirectory(async (directory) => {
        const { env, stall } = makeStallingDisks(directory);
        const group = await RaftProcesses.start(directory, 2, { env, flags: ['--workers', workers] });
        const name = group.names[0]!;
        const [data, url] = [join(directory, name), group.urlOf(name)!];
        const put = async () => (await fetch(`${url}/files/a`, { method: 'PUT', body: 'content' })).status;
        const probe = async (name: string) => (await fetch(`${url}/${name}`)).status;
        const client = connect(url, { retryCount: 0 });
        const resume = stall(name);
        try {
          // The connection ends, unless a worker has turned that into a response.
          expect(await put().catch(() => 503)).toBe(503);
          await expect
            .poll(() => Promise.all([put(), ...['healthz', 'readyz', 'livez'].map(probe)]))
            .toEqual([503, 503, 503, 200]);
          expect(await (await fetch(`${url}/healthz`)).json()).toEqual({
            status: 'unavailable',
            reason: 'disk_stalled',
          });
          await expect(client.put('content')).rejects.toMatchObject({ code: 'unavailable' });
          expect((await runCairn(['status'], { server: url })).stdout).toContain(`the disk of ${data}`);
          resume();
          await expect.poll(() => probe('healthz')).toBe(200);
          await expect.poll(put).toBeLessThan(300);
        } finally {
          client.close();
          resume();
          await group.stop();
        }
      }),
  );
});

// A member of a Raft group that starts without its log.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

it.each([
  { name: 'is backfilled from the other replicas', count: 3, sizes: [100, 100_000] },
  { name: 'serves the large blobs if it is the only one', count: 1, sizes: [100_000] },
])('a node that has lost its log $name', ({ count, sizes }) =>
  withDirectory(async (directory) => {
    const group = await RaftProcesses.start(directory, count);
    try {
      const [name, server] = [group.names[0]!, group.urls[0]!];
      const status = async () => (await runCairn(['status'], { server })).stdout;
      const untilHealthy = () => expect.poll(status, { interval: 1000 }).toContain('all is well');
      await untilHealthy();
      const digests: string[] = [];
      for (const size of sizes) {
        const { stdout } = await runCairn(['put', '-'], { server, input: seededRandom(size).bytes(size) });
        digests.push(stdout.split(/\s/)[0]!);
      }
      await group.kill(name, 'SIGTERM');
      await rm(join(directory, name, 'log'), { recursive: true });
      await group.start(name);

      expect(await status()).toContain('--accept-loss');
      for (const digest of digests) expect(await runCairn(['get', digest], { server })).toMatchObject({ code: 0 });
      await runCairn(['gc', '--accept-loss'], { server });
      if (count === 1) {
        await runCairn(['cluster', 'accept-loss', '--yes'], { server });
        await runCairn(['cluster', 'replicas', '1'], { server });
      }
      await untilHealthy();
      await group.kill(name, 'SIGTERM');
      expect((await runCairn(['rebuild', '--data', join(directory, name)])).stdout).toContain(`${sizes.length} blobs`);
    } finally {
      await group.stop();
    }
  }),
);

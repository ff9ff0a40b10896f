// Bazel 9 against a cluster.

import { join } from 'node:path';
import { it, onTestFinished } from 'vitest';
import { grpcCache } from '../support/build-caches/bazel-workspace.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { describeBazel } from './bazel-builds.js';

describeBazel('sha256', (bazel) => {
  it('hits after the loss of the node that took the writes, also through a tier', async () => {
    const flags = ['--gateway', 'bazel', '--workers', '2'];
    const cluster = await RaftProcesses.start(join(bazel.directory, 'cluster'), 3, { flags });
    try {
      const [first, second] = cluster.names as [string, string];
      const urls = [cluster.urlOf(first)!, cluster.urlOf(second)!] as const;
      const tier = await startCairnServer(['--data', join(bazel.directory, 'near'), '--upstream', urls.join(',')]);
      onTestFinished(async () => void (await tier.stop()));
      const expectHits = await bazel.store('cluster', grpcCache(urls[0]));
      await cluster.kill(first);
      await expectHits(grpcCache(urls[1]));
      await expectHits(grpcCache(tier.url));
    } finally {
      await cluster.stop();
    }
  });
});

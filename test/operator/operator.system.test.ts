// The operator test, in its three set-ups. `operator.ts` says what it checks.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { etcdProgram } from '../support/etcd.js';
import { itRandom } from '../support/it-random.js';
import { withDirectory } from '../support/local-store.js';
import { compileRelease, findRelease } from '../support/released-program.js';
import { type Seaweed, startSeaweed, weedProgram } from '../support/seaweedfs.js';
import { describeWith } from '../support/shared.js';
import { smallDisks } from '../support/small-disk.js';
import { bucket, bucketActions } from './bucket.js';
import { raftCluster, raftClusterActions } from './raft-cluster.js';
import { runRound } from './run-round.js';
import { singleNode, singleNodeActions } from './single-node.js';

describeWith(
  'an operator',
  'small disks and the history of releases',
  smallDisks && findRelease('0.2.0'),
  (version) => {
    let releaseDirectory: string;
    let release: string;

    beforeAll(async () => {
      releaseDirectory = await mkdtemp(join(tmpdir(), 'cairn-release-'));
      release = await compileRelease(version, releaseDirectory);
    });

    afterAll(() => rm(releaseDirectory, { recursive: true }));

    itRandom('loses nothing on one node', 2, (random) =>
      withDirectory(async (directory) =>
        runRound({ setup: await singleNode(), actions: singleNodeActions, random, directory, release }),
      ),
    );

    itRandom('loses nothing in a Raft cluster', 1, (random) =>
      withDirectory(async (directory) =>
        runRound({ setup: await raftCluster(), actions: raftClusterActions, random, directory, release }),
      ),
    );

    describeWith('with engines', 'etcd and weed', etcdProgram && weedProgram, (weed) => {
      let seaweed: Seaweed;

      beforeAll(async () => {
        seaweed = await startSeaweed(weed);
      });

      afterAll(() => seaweed.stop());

      itRandom('loses nothing on a bucket', 1, (random) =>
        withDirectory(async (directory) => {
          const setup = await bucket(etcdProgram!, seaweed, directory, `round-${random.seed}`);
          await runRound({ setup, actions: bucketActions, random, directory, release });
        }),
      );
    });
  },
);

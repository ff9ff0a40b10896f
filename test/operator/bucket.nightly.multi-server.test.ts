import { afterAll, beforeAll } from 'vitest';
import { type Seaweed, startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { etcdProgram } from '../support/metadata/etcd.js';
import { describeWith } from '../support/runner/shared.js';
import { bucket, bucketActions } from './bucket.js';
import { describeOperator } from './rounds.js';

describeWith('with etcd and SeaweedFS', 'etcd and weed', etcdProgram && weedProgram, (weed) => {
  let seaweed: Seaweed;

  beforeAll(async () => {
    seaweed = await startSeaweed(weed);
  });

  afterAll(() => seaweed.stop());

  describeOperator(
    'a bucket',
    1,
    (directory, seed) => bucket('etcd', seaweed, directory, `round-${seed}`),
    bucketActions,
  );
});

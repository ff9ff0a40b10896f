import { afterAll, beforeAll } from 'vitest';
import { etcdProgram } from '../support/etcd.js';
import { type Seaweed, startSeaweed, weedProgram } from '../support/seaweedfs.js';
import { describeWith } from '../support/shared.js';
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

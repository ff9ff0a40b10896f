import { afterAll, beforeAll } from 'vitest';
import { type Seaweed, startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { postgresPrograms } from '../support/metadata/postgres.js';
import { describeWith } from '../support/runner/shared.js';
import { bucket, bucketActions } from './bucket.js';
import { describeOperator } from './rounds.js';

describeWith('with PostgreSQL and SeaweedFS', 'postgres and weed', postgresPrograms && weedProgram, (weed) => {
  let seaweed: Seaweed;

  beforeAll(async () => {
    seaweed = await startSeaweed(weed);
  });

  afterAll(() => seaweed.stop());

  describeOperator(
    'a bucket',
    1,
    (directory, seed) => bucket('postgres', seaweed, directory, `round-${seed}`),
    bucketActions,
  );
});

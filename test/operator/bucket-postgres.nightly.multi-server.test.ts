import { afterAll, beforeAll } from 'vitest';
import { postgresPrograms } from '../support/postgres.js';
import { type Seaweed, startSeaweed, weedProgram } from '../support/seaweedfs.js';
import { describeWith } from '../support/shared.js';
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

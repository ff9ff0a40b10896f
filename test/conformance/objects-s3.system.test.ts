// The object store suite on a real S3 server.

import { afterAll, beforeAll } from 'vitest';
import { type Seaweed, startSeaweed, weedProgram } from '../support/seaweedfs.js';
import { describeWith } from '../support/shared.js';
import { objectStoreSuite } from './objects.js';

describeWith('with SeaweedFS', 'weed', weedProgram, (program) => {
  let server: Seaweed;
  beforeAll(async () => {
    server = await startSeaweed(program);
  });
  afterAll(() => server?.stop());

  objectStoreSuite({ name: 'S3ObjectStore', open: () => server.open('in/it') });
});

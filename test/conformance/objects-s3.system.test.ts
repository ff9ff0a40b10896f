// The object store suite on real S3 servers.

import { afterAll, beforeAll } from 'vitest';
import { objectStores } from '../support/bucket/object-stores.js';
import type { Seaweed } from '../support/bucket/seaweedfs.js';
import { describeWith } from '../support/runner/shared.js';
import { objectStoreSuite } from './objects.js';

for (const { title, needs, found, start } of objectStores) {
  describeWith(`with ${title}`, needs, found, (program) => {
    let server: Seaweed;
    beforeAll(async () => {
      server = await start(program);
    });
    afterAll(() => server?.stop());

    objectStoreSuite({ name: 'S3ObjectStore', open: () => server.open('in/it') });
  });
}

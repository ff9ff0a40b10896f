// The blob store suite on compressed and chunked blobs, as a disk store, a worker thread and a cluster see them.

import { describe } from 'vitest';
import { blobStoreSuite } from './blob-store.js';
import { itHasConverted } from './converting-store.js';
import { converting } from './store-rows.js';

describe.each(['local', 'shared', 'replicated'] as const)('%s', (kind) => {
  const forms = new Set<string>();
  const { name, open, supports } = converting(forms)[kind];
  blobStoreSuite(name, open, supports);
  itHasConverted(forms);
});

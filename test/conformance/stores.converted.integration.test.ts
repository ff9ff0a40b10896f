// The blob store suite on a disk store whose blobs are compressed or chunked. See also `stores.converted.system.test.ts`.

import { blobStoreSuite } from './blob-store.js';
import { itHasConverted } from './converting-store.js';
import { converting } from './store-rows.js';

const forms = new Set<string>();
const { name, open, supports } = converting(forms).local;
blobStoreSuite(name, open, supports);
itHasConverted(forms);

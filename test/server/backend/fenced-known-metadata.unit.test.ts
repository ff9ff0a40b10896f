// The rollback guard of a server that has not verified that the bucket belongs to its metadata.

import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { textKey } from '../../../src/meta/keys.js';
import { fencedKnownMetadata } from '../../../src/server/backend/fenced-known-metadata.js';
import { knownMetadataObject } from '../../../src/server/open/known-metadata-object.js';
import { MetadataRollbackGuard } from '../../../src/store/gc/known-metadata.js';
import { MemoryObjectStore } from '../../support/memory-object-store.js';
import { openMemoryKv } from '../../support/retained.js';

it('remembers a rollback across a restart without changing the bucket, until any server trusts the metadata', async () => {
  const kv = await openMemoryKv();
  const storage = knownMetadataObject(new MemoryObjectStore(), systemClock);
  const known = { id: 'cluster', revision: 5 };
  await storage.write(known);
  const store = {
    isCurrent: false,
    async untilCurrent() {
      if (!this.isCurrent) throw new Error('superseded');
    },
  };
  const start = () =>
    new MetadataRollbackGuard({ kv, id: known.id, storage: fencedKnownMetadata({ storage, store, kv, nodeId: 'a' }) });

  const first = start();
  await expect(first.check()).rejects.toThrow('is older');
  for (let i = 0; i < 10; i++) await kv.txn({ success: [{ kind: 'put', key: textKey('a'), value: textKey(`${i}`) }] });
  await expect(first.trust()).rejects.toThrow('superseded');
  await expect(start().check()).rejects.toThrow('is older');
  expect(await storage.read()).toEqual(known);

  store.isCurrent = true;
  await start().trust();
  await expect(first.verify()).resolves.toBeUndefined();
});

// A conversion to chunks must not lower the redundancy of a blob.

import { expect, it, vi } from 'vitest';
import { ChunkSharing } from '../../src/savings/chunk-sharing.js';
import { ChunkWritingStore } from '../../src/savings/chunk-writing-store.js';
import { noEdits, savingsSettings } from '../support/servers/saving-server.js';
import { blobOfParts, runServer } from './running-server.js';

it('requires all replicas for the chunks that it finds or writes, and for the manifest', async () => {
  const { store, backend, savings, formOf } = await runServer();
  const blob = blobOfParts(0, 1, 2);
  await store.write(blob.bytes);
  // The real store has only one replica.
  const stat = vi.fn<typeof store.stat>((hashes, options) => store.stat(hashes, { ...options, copiesMin: undefined }));
  const write = vi.fn<typeof store.write>((bytes, options) => store.write(bytes, { ...options, copiesMin: undefined }));
  const sharing = new ChunkSharing({
    backend: {
      ...backend,
      replicas: () => ({ required: 3, others: [], ...noEdits, holdersOf: () => [], drop: async () => {} }),
    },
    store: Object.assign(new ChunkWritingStore(store), {
      stat,
      write,
      hold: store.hold.bind(store),
      release: store.release.bind(store),
    }),
    claims: savings.claims,
    chunking: savingsSettings.chunking,
    onUnused: () => {},
  });

  await sharing.convert(blob.digest.hash, blob.lengths, async () => {});

  expect(formOf(blob)).toBe('chunked');
  expect(stat.mock.calls[0]?.[1]).toMatchObject({ copiesMin: 3 });
  expect(write.mock.calls.map(([, options]) => options?.copiesMin)).toEqual([3, 3, 3, 3]);
});

import { expect, it } from 'vitest';
import { readWhole } from '../../../src/api/gateway/read-whole.js';
import { CairnError } from '../../../src/base/errors.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { WatchedStore } from '../../support/servers/served.js';

it('treats a damaged blob as missing, and throws other failures', async () => {
  const store = new WatchedStore();
  const bytes = Buffer.from('a result');
  const digest = digestBlob(bytes);
  await store.write(bytes);
  expect(await readWhole(store, digest)).toEqual(new Uint8Array(bytes));
  expect(await readWhole(store, { ...digest, size: 3 })).toBeUndefined();
  const failWith = (code: 'corrupt' | 'storage') => {
    store.beforeRead = () => Promise.reject(new CairnError(code, 'cannot be read'));
  };
  failWith('corrupt');
  expect(await readWhole(store, digest)).toBeUndefined();
  failWith('storage');
  await expect(readWhole(store, digest)).rejects.toMatchObject({ code: 'storage' });
  expect(store.openHandles).toBe(0);
});

import { expect, it } from 'vitest';
import { hasOwnNames } from '../../../src/cli/admin/meta-transfer.js';
import { textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { openMemoryKv } from '../../support/servers/retained.js';

it('detects names that a copy from another store would overwrite', async () => {
  const [ours, theirs] = [await openMemoryKv(), await openMemoryKv()];
  const put = (kv: KvStore, key: string, value: string) =>
    kv.txn({ success: [{ kind: 'put', key: textKey(key), value: textKey(value) }] });
  await put(ours, 'tree/name/docs', 'ours');
  await put(theirs, 'cluster/id', 'theirs');
  expect(await hasOwnNames(theirs, ours)).toBe(false);
  await put(theirs, 'tree/name/docs', 'ours');
  expect(await hasOwnNames(theirs, ours)).toBe(false);
  await put(theirs, 'tree/name/docs', 'theirs');
  expect(await hasOwnNames(theirs, ours)).toBe(true);
  await Promise.all([ours.close(), theirs.close()]);
});

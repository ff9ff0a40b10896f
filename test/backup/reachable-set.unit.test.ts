import { expect, it } from 'vitest';
import { findIncomplete } from '../../src/backup/reachable-set.js';
import { type BlobHash, hashesEqual } from '../../src/base/digest.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { dataKinds as kinds } from '../../src/server/data-kinds.js';
import { describeRoot } from '../../src/store/gc/root.js';
import { openOriginal } from '../support/stores/backups.js';

it('finds each root that needs a lost blob, and no other', async () => {
  const { files, plain: store, kv } = await openOriginal();
  const shared = Buffer.from('shared');
  await files.upload('first', shared);
  await files.upload('second', shared);
  await files.upload('third', Buffer.from('other'));
  const lost = digestBlob(shared).hash;
  const present = { has: (hash: BlobHash) => !hashesEqual(hash, lost) };
  const incomplete = await findIncomplete({ store, kv, kinds, present });
  const names = await Promise.all(incomplete.map(({ root }) => describeRoot(root, lost)));
  expect(names.map((name) => /first|second|third/.exec(name)?.[0]).sort()).toEqual(['first', 'second']);
});

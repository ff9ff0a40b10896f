import { expect, it } from 'vitest';
import { toHash } from '../../../../src/base/digest.js';
import { errorCode } from '../../../../src/base/errors.js';
import type { IndexHome } from '../../../../src/store/cas/rows/index-db.js';
import { lateIndexHome } from '../../../../src/store/cas/rows/late-index.js';
import { MemoryIndex } from '../../../support/stores/memory-index.js';

it('deletes the old index, and refuses batches until it may open', async () => {
  const hash = toHash(new Uint8Array(32).fill(1));
  const row = { size: 1, segment: 1, offset: 4096, large: false };
  const at = { segment: 1, offset: 5000 };
  let kept: MemoryIndex | undefined = new MemoryIndex();
  const home: IndexHome = {
    open: async () => {
      kept ??= new MemoryIndex();
      return kept;
    },
    destroy: async () => {
      kept = undefined;
    },
  };
  let mayOpen = false;
  const index = await lateIndexHome(home, async () => mayOpen).open();
  const seen = async () => [
    await index.position(),
    await index.rows([hash]),
    index.rowNow(hash),
    (await index.usage()).blobs,
  ];
  expect(await index.apply([{ hash, row }], at).catch(errorCode)).toBe('no_space');
  expect(await seen()).toEqual([undefined, [undefined], undefined, 0]);
  expect(await index.list(undefined, 10)).toEqual([]);
  expect(kept).toBeUndefined();
  mayOpen = true;
  await index.apply([{ hash, row }], at);
  expect(await seen()).toEqual([at, [row], row, 1]);
  await index.close();
});

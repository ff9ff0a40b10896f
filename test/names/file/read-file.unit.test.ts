import { expect, it } from 'vitest';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../src/base/clock.js';
import { type BlobHash, hashHex } from '../../../src/base/digest.js';
import type { BlobHandle } from '../../../src/base/store/blob-store.js';
import { ManifestBuilder } from '../../../src/format/chunk/manifest-builder.js';
import { readFile } from '../../../src/names/file/read-file.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

it('prefetches the next chunk, and closes all chunks when the caller stops early', async () => {
  const store = new MemoryStore();
  const builder = new ManifestBuilder(store);
  const names: string[] = [];
  for (const text of ['one', 'two', 'three']) {
    const { digest } = await store.write(Buffer.from(text));
    await builder.add({ digest, sha256: new Uint8Array(32) });
    names.push(hashHex(digest.hash));
  }
  const manifest = await builder.finish();
  const open = new Set<string>();
  const watched = {
    async open(hash: BlobHash): Promise<BlobHandle> {
      const handle = (await store.open(hash))!;
      const name = hashHex(hash);
      open.add(name);
      const close = async () => void open.delete(name);
      return { digest: handle.digest, localPath: undefined, read: (range) => handle.read(range), close };
    },
  };
  const range = { start: 0, end: manifest.bytes };
  const pieces = readFile({ store: watched, manifest, range, budget: new ByteBudget(0), clock: systemClock });
  expect(Buffer.from((await pieces.next()).value!).toString()).toBe('one');
  await expect.poll(() => [...open]).toEqual([names[1], names[2]]);
  await pieces.return(undefined);
  expect([...open]).toEqual([]);
});

// Splitting and splicing blobs for build tools.

import { expect, it } from 'vitest';
import { damage } from '../fault/damage.js';
import { named, readBlob } from '../support/content/converted-blobs.js';
import { streamOf } from '../support/servers/file-service.js';
import { seededRandom } from '../support/simulation/random.js';
import { blobOfParts, runServer } from './running-server.js';

const blob = blobOfParts(0, 1, 2);
const { digest, bytes, parts, lengths } = blob;

it('splices a standalone blob without a second copy of its chunks', async () => {
  const { store, savings, local } = await runServer();
  for (const part of parts) await store.write(part);
  const splice = () => savings.splice(streamOf(parts), lengths, { expect: digest });
  expect([(await splice()).existed, (await splice()).existed]).toEqual([false, true]);
  expect(local.encodings.space.storedBytes).toBeLessThan(digest.size + 1000);
  expect(await store.stat([digest.hash], { intent: 'keep' })).toEqual([{ size: digest.size }]);
  expect(await readBlob(store, digest.hash)).toEqual(bytes);
});

it('leaves nothing behind of a splice with another hash', async () => {
  const { store, savings, pass } = await runServer();
  const splicing = savings.splice(streamOf(parts), lengths, { expect: blobOfParts(2, 1, 0).digest });
  await expect(splicing).rejects.toMatchObject({ code: 'digest_mismatch' });
  await pass(10);
  expect(await store.usage()).toEqual({ blobs: 0, bytes: 0 });
});

it('leaves no claim if the spliced blob already exists as a plain file', async () => {
  const { store, savings, pass, writers } = await runServer();
  await pass(5);
  await store.write(bytes);
  await savings.splice(streamOf(parts), lengths, { expect: digest });
  await pass(10);
  expect([await writers(), await store.usage()]).toEqual([[], { blobs: 1, bytes: digest.size }]);
});

it('ignores lengths that do not add up to the blob, which would make it its own chunk', async () => {
  const { store, savings, formOf } = await runServer();
  await store.write(bytes);
  await savings.shareBlob(digest.hash, { lengths: [digest.size, 1] });
  expect(formOf(blob)).toBe('plain');
});

it('does not replace a good copy by an existing chunk with unnoticed damage', async () => {
  const { store, savings, disk, formOf } = await runServer();
  await store.write(parts[1]!);
  damage(disk, parts[1]!);
  await store.write(bytes);
  await expect(savings.shareBlob(digest.hash, { lengths })).rejects.toMatchObject({ code: 'corrupt' });
  expect(formOf(blob)).toBe('plain');
  await savings.shareBlob(digest.hash, { lengths });
  expect([formOf(blob), await readBlob(store, digest.hash)]).toEqual(['chunked', bytes]);
});

it('splits a large blob by converting it, and no small one', async () => {
  const { store, savings, local } = await runServer();
  const large = named(seededRandom(1).bytes(2 ** 20));
  for (const each of [large, blob]) await store.write(each.bytes);
  const manifest = await savings.split(large.digest);
  expect(manifest?.chunkCount).toBeGreaterThan(1);
  expect(await local.encodings.manifestOf(large.digest.hash)).toEqual(manifest);
  expect(await savings.split(digest)).toBeUndefined();
});

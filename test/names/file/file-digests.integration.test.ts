import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { fileKeys } from '../../../src/names/file/file-rows.js';
import { NamedFiles } from '../../../src/names/file/named-files.js';
import { withFiles } from '../../support/servers/file-service.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const long = seededRandom(1).bytes(20_000);

it('reports the digest of each version, and reads a long one only once', () =>
  withFiles(async ({ files, deps }) => {
    for (const content of [long.subarray(0, 0), long.subarray(0, 10), long.subarray(1), long]) {
      expect(await files.digests.of(await files.upload('a', content))).toEqual(digestBlob(content));
    }
    const withoutBlobs = new NamedFiles({ ...deps, store: new MemoryStore() });
    expect(await withoutBlobs.digests.of((await files.findByName('a'))!)).toEqual(digestBlob(long));
  }));

it('saves nothing while writes are refused, or for a damaged or deleted version', () =>
  withFiles(async ({ files, deps, store }) => {
    const file = await files.upload('a', long);
    const refuseWrites = () => {
      throw new CairnError('no_node', 'in maintenance');
    };
    expect(await new NamedFiles({ ...deps, refuseWrites }).digests.of(file)).toEqual(digestBlob(long));
    await store.delete([file.chunks[2]!.digest.hash]);
    await expect(files.digests.of(file)).rejects.toMatchObject({ code: 'corrupt' });
    await files.delete(file.fileId);
    await files.digests.save(file, digestBlob(long));
    expect(await deps.kv.get(fileKeys.version(file.fileId, 1))).toBeUndefined();
  }));

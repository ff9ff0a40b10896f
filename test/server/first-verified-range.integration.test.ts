import { existsSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { sliceType } from '../../src/api/http/read-slice.js';
import { hashHex } from '../../src/base/digest.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { LocalStore } from '../../src/store/cas/local-store.js';
import { outboardPath } from '../../src/store/cas/outboards/outboard-paths.js';
import { lowerLimits } from '../support/lower-limits.js';
import { sliceOf } from '../support/slices.js';
import { startTestServer } from '../support/tiers.js';

it('the first verified range of a large blob reads one chunk group, after a build that is no use of the blob', async () => {
  lowerLimits({ lazyOutboardBlobBytesMax: 2 ** 20 });
  const blob = new Uint8Array(2 ** 21);
  const hash = hashBytes(blob);
  const path = `/blobs/${hashHex(hash)}`;
  const server = await startTestServer({ workers: 0 });
  let bytesRead = 0;
  const { open } = LocalStore.prototype;
  const uses = vi.spyOn(LocalStore.prototype, 'open').mockImplementation(async function (this: LocalStore, wanted) {
    const handle = (await open.call(this, wanted))!;
    return {
      digest: handle.digest,
      localPath: handle.localPath,
      close: () => handle.close(),
      read(range, target) {
        bytesRead += range.end - range.start;
        return handle.read(range, target);
      },
    };
  });
  onTestFinished(() => uses.mockRestore());

  await server.put(path, blob);
  await expect.poll(() => existsSync(outboardPath(server.data, hash))).toBe(true);
  expect(uses).not.toHaveBeenCalled();
  const response = await server.request(path, { headers: { accept: sliceType, range: 'bytes=0-4095' } });
  expect(new Uint8Array(await response.arrayBuffer())).toEqual(await sliceOf(blob, { start: 0, end: 4096 }));
  expect(bytesRead).toBe(16 * 1024);
});

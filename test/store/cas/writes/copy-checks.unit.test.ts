// Uploads of blobs whose stored copies are damaged, unreadable or slow, before any read has noticed it.

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import type { BlobStore, NamedBlob } from '../../../../src/base/store/blob-store.js';
import type { Quota } from '../../../../src/base/store/quota.js';
import { kib, mib } from '../../../../src/base/units.js';
import { SharedStore } from '../../../../src/store/cas/shared-store.js';
import { copyCheckMillisecondsMax } from '../../../../src/store/cas/writes/copy-checks.js';
import { damage } from '../../../fault/damage.js';
import { emptyDisk } from '../../../fault/machine.js';
import { named, openStoreOn, readBlob } from '../../../support/content/converted-blobs.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { boundlessQuota } from '../../../support/stores/boundless-quota.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const random = seededRandom(1);
const [small, large, huge] = [
  named(random.bytes(5000)),
  named(random.bytes(200 * kib)),
  named(random.bytes(2 * mib + 1)),
];
const verifying = { intent: 'keep', verifies: true } as const;

async function start(options: { quota?: Quota } = {}) {
  const [disk, clock] = [emptyDisk(1), new ManualClock()];
  const main = await openStoreOn(disk, { clock, ...options });
  const { deps: shared, mainThread } = main.share((change) => worker.changed(change));
  const worker: SharedStore = new SharedStore({ shared, mainThread, fs: disk.fs, clock, random });
  onTestFinished(() => worker.close().then(() => main.close()));
  return { disk, clock, main, worker, files: () => disk.fs.paths().filter((path) => path.includes('/large/')) };
}

async function* streamOf(bytes: Uint8Array) {
  yield bytes;
}

const uploads: Record<string, (store: BlobStore, blob: NamedBlob) => Promise<unknown>> = {
  bytes: (store, { bytes }) => store.write(bytes),
  'a stream': (store, { digest, bytes }) => store.write(streamOf(bytes), { expect: digest }),
  'a chunk': (store, blob) => store.writeMany([blob], { collectable: true, packs: 'chunks' }),
  'bytes after a lookup': async (store, { digest, bytes }) =>
    (await store.stat([digest.hash], verifying))[0] ?? store.write(bytes),
};

describe.each(['main', 'worker'] as const)('in the %s thread', (thread) => {
  it.each(Object.entries(uploads))('an upload of %s replaces only a damaged copy', async (_, upload) => {
    const { disk, main, [thread]: store } = await start();
    for (const blob of [small, large]) {
      const verify = vi.spyOn(main, 'verify').mockClear();
      await upload(store, blob);
      expect(verify).not.toHaveBeenCalled();
      const { generation } = main;
      await upload(store, blob);
      expect(main.generation).toBe(generation);
      damage(disk, blob.bytes);
      await upload(store, blob);
      expect([await readBlob(store, blob.digest.hash), main.damagedCount]).toEqual([blob.bytes, 0]);
    }
  });

  it('an upload replaces a copy that the disk cannot read, which is not quarantined', async () => {
    const { main, files, [thread]: store } = await start();
    await store.write(large.bytes);
    const before = files();
    vi.spyOn(main, 'verify').mockRejectedValue(new CairnError('storage', 'EIO'));
    expect([await store.stat([large.digest.hash], verifying), main.damagedCount]).toEqual([[undefined], 0]);
    expect(await store.write(large.bytes, { collectable: true })).toMatchObject({ existed: true });
    expect(files().map((path) => before.includes(path))).toEqual([false]);
    expect(await store.stat([large.digest.hash], { intent: 'keep' })).not.toContain(undefined);
  });
});

describe('a slow check', () => {
  async function startCheck(options: { quota?: Quota } = {}) {
    const started = await start(options);
    const { main, clock } = started;
    await main.write(huge.bytes);
    const check = Promise.withResolvers<'whole'>();
    const verify = vi.spyOn(main, 'verify').mockReturnValue(check.promise);
    const lookUp = () => main.stat([huge.digest.hash], verifying);
    const lookup = lookUp();
    await expect.poll(() => verify).toHaveBeenCalled();
    clock.advance(copyCheckMillisecondsMax);
    expect(await lookup).toEqual([undefined]);
    return { verify, lookUp, pass: () => check.resolve('whole'), ...started };
  }

  it('lets the upload begin, and ends it once the copy has passed', async () => {
    const { main, verify, lookUp, pass } = await startCheck();
    async function* stalled() {
      yield huge.bytes.subarray(0, 10);
      pass();
      await Promise.withResolvers<void>().promise;
    }
    expect(await main.write(stalled(), { expect: huge.digest })).toMatchObject({ existed: true });
    expect(await lookUp()).toEqual([{ size: huge.digest.size }]);
    expect(verify).toHaveBeenCalledOnce();
  });

  it('does not delay a complete upload, which replaces the copy', async () => {
    const { main, files, pass } = await startCheck();
    const before = files();
    expect(await main.write(huge.bytes).finally(pass)).toMatchObject({ existed: true });
    expect(files().map((path) => before.includes(path))).toEqual([false]);
  });

  it('lets no upload begin that would fill the disk', async () => {
    const { disk, lookUp, pass } = await startCheck();
    disk.fs.capacityBytes = 4 * mib;
    const lookup = lookUp();
    setTimeout(pass, 100);
    expect(await lookup).toEqual([{ size: huge.digest.size }]);
  });

  it.each(['main', 'worker'] as const)('lets no upload begin in the %s thread during maintenance', async (thread) => {
    const { main, pass, [thread]: store } = await startCheck();
    main.refuseUploads = () => {
      throw new CairnError('no_node', 'in maintenance');
    };
    const lookup = store.stat([huge.digest.hash], verifying);
    setTimeout(pass, 100);
    expect(await lookup).toEqual([{ size: huge.digest.size }]);
  });

  it('makes no full cache evict for a second copy', async () => {
    const quota = { ...boundlessQuota, takeAfterEviction: vi.fn() };
    const { main, lookUp, pass } = await startCheck({ quota });
    quota.hasSpace = () => false;
    const calls = Promise.all([lookUp(), main.write(huge.bytes)]);
    setTimeout(pass, 500);
    expect.soft(await calls).toMatchObject([[{ size: huge.digest.size }], { existed: true }]);
    expect(quota.takeAfterEviction).not.toHaveBeenCalled();
  });

  it('keeps a file whose path becomes known while the upload waits to replace it', async () => {
    const quota = { ...boundlessQuota };
    const { main, files, pass } = await startCheck({ quota });
    let path: string | undefined;
    // Another write takes the space after the upload has decided not to wait for the check.
    vi.spyOn(quota, 'hasSpace').mockReturnValueOnce(true).mockReturnValue(false);
    quota.takeAfterEviction = async () => {
      path = await main.paths.keep(huge.digest.hash);
      pass();
    };
    expect(await main.write(huge.bytes)).toMatchObject({ existed: true });
    expect(files()).toEqual([path]);
  });

  it('keeps a file whose path is known', async () => {
    const { main, files, pass } = await startCheck();
    const path = await main.paths.keep(huge.digest.hash);
    const writing = main.write(huge.bytes);
    setTimeout(pass, 100);
    await writing;
    expect(files()).toEqual([path]);
  });
});

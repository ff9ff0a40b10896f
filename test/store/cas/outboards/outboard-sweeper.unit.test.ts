import { expect, it, vi } from 'vitest';
import { type BlobHash, hashHex } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { outboardPath } from '../../../../src/store/cas/outboards/outboard-paths.js';
import {
  OutboardSweeper,
  remoteOutboardsDiskFractionMax,
} from '../../../../src/store/cas/outboards/outboard-sweeper.js';
import { FaultFileSystem } from '../../../support/disk/fault-file-system.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';

const task = { pacer: () => async () => {}, progress() {}, signal: new AbortController().signal };

/** The budget is 250 bytes. Only the blob `local` is on this disk. */
async function start() {
  const fs = new FaultFileSystem();
  fs.capacityBytes = 250 / remoteOutboardsDiskFractionMax;
  await fs.makeDirectory('/data/outboards');
  const blobs = new MemoryStore();
  const labels = new Map<string, string>();
  const isLocal = (hash: BlobHash) => labels.get(hashHex(hash)) === 'local';
  const sweeper = new OutboardSweeper({ fs, directory: '/data', blobs, isLocal });
  const fail = vi.fn();
  const sweep = async () => {
    await sweeper.sweep({ ...task, fail });
    return (await fs.list('/data/outboards')).map((name) => labels.get(name)).sort();
  };
  const add = async (label: string, bytes = 100) => {
    const { hash } = (await blobs.write(Buffer.from(label))).digest;
    labels.set(hashHex(hash), label);
    await (await fs.create(outboardPath('/data', hash))).write([new Uint8Array(bytes)], 0);
    await sweep();
    return hash;
  };
  return { blobs, sweep, add, fail };
}

it('removes the outboard of a blob that was deleted elsewhere', async () => {
  const { blobs, sweep, add } = await start();
  await add('kept');
  await blobs.delete([await add('deleted')]);
  expect(await sweep()).toEqual(['kept']);
});

it.each([true, false])('removes the oldest of remote blobs above the budget (reachable: %s)', async (isReachable) => {
  const { blobs, sweep, add, fail } = await start();
  if (!isReachable) vi.spyOn(blobs, 'stat').mockRejectedValue(new CairnError('unavailable', 'an outage'));
  for (const label of ['local', 'a', 'b', 'c']) await add(label);
  expect(await sweep()).toEqual(['b', 'c', 'local']);
  await add('huge', 300);
  expect(await sweep()).toEqual(['huge', 'local']);
  expect(fail.mock.lastCall?.[0].code).toBe(isReachable ? undefined : 'unavailable');
});

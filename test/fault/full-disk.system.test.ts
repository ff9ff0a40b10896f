// Fills a real disk, so that LevelDB runs out of space too. Acknowledged writes read back, deletes free space, and the
// store needs no restart.

import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { hashHex, parseHash } from '../../src/base/digest.js';
import { errorCode } from '../../src/base/errors.js';
import { diskSpaceOf } from '../../src/base/node/disk-space.js';
import { systemRandom } from '../../src/base/random.js';
import { everyKey, textKey } from '../../src/meta/keys.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import { openStores } from '../../src/server/backend/open-stores.js';
import { serverConfig } from '../../src/server/config/config.js';
import { createLogger } from '../../src/server/config/logger.js';
import type { LocalStore } from '../../src/store/cas/local-store.js';
import { makeSmallDisk, type SmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { describeWith } from '../support/runner/shared.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { openStoreIn } from '../support/stores/local-store.js';
import { readWhole } from './blobs.js';

describeWith('a small real disk', 'root and unshare', smallDisks, () => {
  const random = seededRandom(7);
  let disk: SmallDisk;
  let data: string;
  let store: LocalStore;
  let kv: LevelKv;
  /** Acknowledged writes. */
  let stored: Map<string, Uint8Array>;
  let put: Map<string, string>;

  beforeEach(async () => {
    disk = await makeSmallDisk('16m');
    data = join(disk.directory, 'data');
    stored = new Map();
    put = new Map();
    await start();
  });
  afterEach(async () => {
    await stop();
    await disk.remove();
  });

  async function start(): Promise<void> {
    store = await openStoreIn(data, { maintenanceIntervalMilliseconds: 50 });
    kv = await LevelKv.open({
      directory: join(data, 'meta'),
      nodeId: 'test',
      level: { makeSpace: () => store.makeSpace() },
    });
  }

  async function stop(): Promise<void> {
    await kv.close();
    await store.close();
  }

  const filler = () => join(disk.directory, 'filler');

  /** Fills the disk from outside the store, leaving the given number of bytes. */
  async function fill(left: number): Promise<void> {
    const { freeBytes } = await diskSpaceOf(disk.directory);
    await writeFile(filler(), new Uint8Array(Math.max(0, freeBytes - left)));
  }

  /** The error code of the first rejected write. */
  async function storeUntilRefused(bytes: number): Promise<string> {
    for (;;) {
      const blob = random.bytes(bytes);
      const outcome = await store.write(blob).catch(errorCode);
      if (typeof outcome === 'string') return outcome;
      stored.set(hashHex(outcome.digest.hash), blob);
    }
  }

  async function putOnce(key: string, value: string): Promise<string> {
    const success = [{ kind: 'put' as const, key: textKey(key), value: textKey(value) }];
    const outcome = await kv.txn({ success }).catch(errorCode);
    if (typeof outcome === 'string') return outcome;
    put.set(key, value);
    return 'ok';
  }

  async function remove(hexes: readonly string[]): Promise<void> {
    expect(await store.delete(hexes.map(parseHash))).toEqual(hexes.map(() => true));
    for (const hex of hexes) stored.delete(hex);
  }

  async function expectAcked(): Promise<void> {
    for (const [hex, bytes] of stored) {
      const read = await readWhole(store, parseHash(hex));
      expect(read !== undefined && Buffer.compare(read, bytes) === 0, hex).toBe(true);
    }
    expect((await store.usage()).blobs).toBe(stored.size);
    for (const [key, value] of put) expect(String(Buffer.from((await kv.get(textKey(key)))!.value))).toBe(value);
    expect(await kv.count(everyKey)).toBe(put.size);
  }

  it('fails the health probe of an idle server while no byte is free', async () => {
    const { server, url } = await serve(undefined, { data: join(disk.directory, 'server') });
    const health = () => expect.poll(async () => (await fetch(`${url}/healthz`)).json());
    try {
      await fill(0);
      await health().toMatchObject({ status: 'read_only', reason: 'no_space' });
      await rm(filler());
      await health().toMatchObject({ status: 'serving' });
    } finally {
      await server.close();
    }
  });

  it('starts on a full disk, reads and deletes, and accepts writes again after a delete', async () => {
    await putOnce('key', 'value');
    for (const bytes of [300_000, 20_000, 300]) expect(await storeUntilRefused(bytes)).toBe('no_space');
    await stop();
    await fill(0);
    await start();
    await expectAcked();
    // Small blobs, whose space only compaction can reclaim.
    await remove([...stored.keys()].slice(-100));
    await expect.poll(() => store.write(random.bytes(300_000)).catch(errorCode)).toBeTypeOf('object');
  });

  it('starts in a directory without a disk reserve, as older releases left it', async () => {
    await putOnce('key', 'value');
    for (const bytes of [300_000, 20_000]) expect(await storeUntilRefused(bytes)).toBe('no_space');
    await stop();
    await rm(join(data, 'reserve'));
    await fill(4096);
    const config = serverConfig({ data, logLevel: 'silent' });
    const deps = { config, logger: createLogger('silent'), clock: systemClock, random: systemRandom };
    const opened = await openStores({ ...deps, setReadOnly: () => {} });
    [store, kv] = [opened.store, opened.metadata.kv as LevelKv];
    await expectAcked();
    await remove([...stored.keys()].slice(0, 3));
    await expectAcked();
    await stop();
    await start();
    await expectAcked();
  });

  const page = 4096;
  // Values of 100 kB quickly fill LevelDB's memtable, so it writes tables as well as its log.
  it.each([0, 1, 3, 8, 200])('loses no key when %i pages are left', async (pages) => {
    let number = 0;
    const putSome = async (count: number) => {
      const outcomes = new Set<string>();
      for (let i = 0; i < count; i++) {
        const bytes = random.pick([10, 1000, 100_000]);
        outcomes.add(await putOnce(`${random.pick(['a', 'b', 'c'])}${++number % 40}`, `${number}`.padEnd(bytes, 'x')));
      }
      return [...outcomes].sort();
    };
    await putSome(40);
    await fill(pages * page);
    expect(['no_space', 'ok']).toEqual(expect.arrayContaining(await putSome(100)));
    await kv.compact((await kv.status()).revision).catch(() => {});
    await expectAcked();
    await rm(filler());
    await expect.poll(() => putSome(1)).toEqual(['ok']);
    expect(await putSome(20)).toEqual(['ok']);
    await expectAcked();
    await stop();
    await start();
    await expectAcked();
  });
});

// Recovery tolerates damage: one damaged structure does not take the others with it.

import { describe, expect, it } from 'vitest';
import { type BlobHash, hashesEqual, hashHex } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import type { LocalStoreOptions } from '../../../src/store/cas/open-local-store.js';
import type { IndexDb, IndexHome } from '../../../src/store/cas/rows/index-db.js';
import { crashDisk, type Disk, emptyDisk } from '../../fault/machine.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn } from '../../support/stores/local-store.js';

const large = storeLimits.packedBlobBytesMax + 1;

function open(disk: Disk, options: Partial<LocalStoreOptions> = {}): Promise<LocalStore> {
  return openStoreIn('/data', { fs: disk.fs, index: disk.index.home(), ...options });
}

/** An index with one unreadable row, until it is destroyed. */
function damaged(home: IndexHome, row: BlobHash): IndexHome & { destroyed: boolean } {
  const refuse = (hash: BlobHash) => {
    if (hashesEqual(hash, row)) throw new CairnError('corrupt', 'the index holds a damaged value');
  };
  const wrap = (index: IndexDb): IndexDb => ({
    position: () => index.position(),
    apply: async (changes, position) => {
      for (const { hash } of changes) refuse(hash);
      await index.apply(changes, position);
    },
    usage: () => index.usage(),
    rows: async (hashes) => {
      for (const hash of hashes) refuse(hash);
      return index.rows(hashes);
    },
    rowNow: (hash) => {
      refuse(hash);
      return index.rowNow(hash);
    },
    entries: () => index.entries(),
    list: (after, limit) => index.list(after, limit),
    close: () => index.close(),
  });
  const whole: IndexHome & { destroyed: boolean } = {
    destroyed: false,
    open: async () => (whole.destroyed ? home.open() : wrap(await home.open())),
    destroy: async () => {
      await home.destroy();
      whole.destroyed = true;
    },
  };
  return whole;
}

describe('a store after an unclean shutdown', () => {
  it('rebuilds its index if replay needs a damaged row', async () => {
    const disk = emptyDisk(1);
    const random = seededRandom(1);
    const first = await open(disk);
    const digests = [];
    for (let i = 0; i < 5; i++) digests.push((await first.write(random.bytes(100))).digest);
    await first.close();
    const second = await open(disk);
    await second.delete([digests[1]!.hash]);
    const crashed = crashDisk(disk, 1);

    const index = damaged(crashed.index.home(), digests[1]!.hash);
    const third = await open(crashed, { index });
    expect(index.destroyed).toBe(true);
    const stats = await third.stat(digests.map(({ hash }) => hash));
    expect(stats.map((stat) => stat?.size)).toEqual([100, undefined, 100, 100, 100]);
    expect(await third.usage()).toEqual({ blobs: 4, bytes: 400 });
    await third.close();
    expect(crashed.fs.openPaths()).toEqual([]);
  });

  it('keeps both files of a blob whose record is damaged', async () => {
    const disk = emptyDisk(1);
    const bytes = seededRandom(2).bytes(large);
    const first = await open(disk);
    const { digest } = await first.write(bytes);
    const small = await first.write(seededRandom(3).bytes(100));
    await first.close();
    const folder = `/data/large/${hashHex(digest.hash).slice(0, 2)}`;
    const stray = await disk.fs.create(`${folder}/${hashHex(digest.hash)}-00000000`);
    await stray.write([bytes], 0);
    await stray.close();
    const second = await open(disk);
    await second.write(seededRandom(4).bytes(100));
    const crashed = crashDisk(disk, 0);
    const files = crashed.fs.paths().filter((path) => path.startsWith(folder));
    expect(files).toHaveLength(2);
    // The record of the large blob is the first.
    crashed.fs.damage('/data/log/0000000000000001.log', (log) => {
      log[4096 + 20]! ^= 1;
    });

    const third = await open(crashed);
    expect((await third.stat([small.digest.hash]))[0]).toEqual({ size: 100 });
    await expect(third.open(digest.hash)).rejects.toMatchObject({ code: 'corrupt' });
    expect(crashed.fs.paths().filter((path) => path.startsWith(folder))).toEqual(files);
    await third.close();
  });

  it('leaks no open file for a large blob that was lost in memory durability', async () => {
    const disk = emptyDisk(1);
    const first = await open(disk, { durability: 'memory' });
    const { digest } = await first.write(seededRandom(2).bytes(large));
    const path = disk.fs.paths().find((file) => file.startsWith('/data/large'))!;
    await first.close();
    await disk.fs.remove(path);
    await disk.fs.remove('/data/table.clean');
    disk.index.kill();
    await disk.index.home().destroy();

    const second = await open(disk, { durability: 'memory' });
    expect(await second.stat([digest.hash])).toEqual([undefined]);
    await second.close();
    expect(disk.fs.openPaths()).toEqual([]);
  });

  it('verifies unsynced files again if the first recovery was interrupted', async () => {
    const disk = emptyDisk(1);
    const random = seededRandom(5);
    const first = await open(disk, { durability: 'memory' });
    const { digest } = await first.write(random.bytes(large));
    const path = disk.fs.paths().find((file) => file.startsWith('/data/large'))!;
    lowerLimits(storeLimits, { indexLagRowsMax: 6500 });
    for (let i = 0; i < 17; i++) {
      const bytes = Array.from({ length: 400 }, () => random.bytes(16));
      await first.writeMany(bytes.map((piece) => ({ digest: digestBlob(piece), bytes: piece })));
    }
    await first.close();
    for (const lost of [path, '/data/table.clean']) await disk.fs.remove(lost);
    disk.index.kill();
    await disk.index.home().destroy();
    disk.fs.unreadable = (file) => file.endsWith('.log') && disk.index.batchCount > 0;
    const cutShort = await open(disk, { durability: 'memory' }).catch(() => undefined);
    await cutShort?.close();
    disk.fs.unreadable = () => false;

    const second = await open(disk, { durability: 'memory' });
    expect(await second.stat([digest.hash])).toEqual([undefined]);
    await second.close();
  });
});

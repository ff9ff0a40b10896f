import { describe, expect } from 'vitest';
import { CairnError, errorCode } from '../../src/base/errors.js';
import { itRandom } from '../support/simulation/it-random.js';
import { blobs, freshBlobs } from './blobs.js';
import { inspect, presences } from './inspect.js';
import { Ledger } from './ledger.js';
import { crashDisk, type Disk, emptyDisk, Machine } from './machine.js';
import { live } from './workload.js';

function expectNoSpace(error: unknown): void {
  if (errorCode(error) !== 'no_space') throw error;
}

/** Makes the index fail too when free space is low, as LevelDB would. */
function fillIndexToo({ fs, index }: Disk): void {
  index.inject = () => (fs.freeBytes < 4096 ? new CairnError('no_space', 'the index is out of space') : undefined);
}

describe('a store on a small disk', () => {
  let refusals = 0;
  const onRefused = (error: unknown) => {
    expectNoSpace(error);
    refusals++;
  };
  const allAbsent = blobs.map(() => 'absent' as const);

  itRandom(
    'keeps acknowledged writes, and resumes when space is freed',
    6,
    async (random) => {
      const label = `life ${random.seed}`;
      let disk = emptyDisk(random.seed);
      disk.fs.capacityBytes = random.between(100_000, 400_000);
      for (let life = 0; life < 2; life++) {
        fillIndexToo(disk);
        const machine = await Machine.start(disk, 'disk', random);
        const conversions = random.seed % 2 === 0 ? new Set<string>() : undefined;
        await live({ machine, ledger: new Ledger('disk', allAbsent), random, onRefused, conversions }, 8, label);
        const here = await presences(machine);
        await machine.store.delete(blobs.filter((_, i) => here[i] === 'present').map(({ digest }) => digest.hash));
        for (let i = 0; i < 5; i++) await machine.clock.runNext();
        await machine.store.write(freshBlobs[0]!.bytes);
        await machine.store.delete([freshBlobs[0]!.digest.hash]);
        await inspect(machine, allAbsent, label);
        if (random.chance(0.5)) await machine.store.close();
        else await machine.kill();
        if (random.chance(0.5)) disk = crashDisk(disk, random.below(2 ** 31));
      }
    },
    () => expect(refusals).toBeGreaterThan(0),
  );
});

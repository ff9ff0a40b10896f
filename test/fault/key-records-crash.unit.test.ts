// Crashes the machine while key records are written, replaced, deleted and compacted. Each key must then have its last
// acknowledged value, or one that was in flight.

import { expect } from 'vitest';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { withinAMinute } from '../support/simulation/hang.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { blobs } from './blobs.js';
import { crashDisk, type Disk, emptyDisk, lastOn, Machine } from './machine.js';
import { loiter } from './slow-file-system.js';

/** The value that a change gave to a key record, with the times of its start and acknowledgement. */
interface Change {
  readonly value: string;
  readonly begin: number;
  end: number;
}

const keys = Array.from({ length: 6 }, (_, index) => digestBlob(Buffer.from(`key ${index}`)).hash);
const nothing = 'nothing';

async function valuesOf({ store }: Machine): Promise<string[]> {
  return (await store.keyRecords.read(keys)).map((bytes) => (bytes ? Buffer.from(bytes).toString() : nothing));
}

class KeyRecordLedger {
  readonly #changes: Change[][];
  #time = 0;

  constructor(values: readonly string[]) {
    this.#changes = values.map((value) => [{ value, begin: 0, end: 0 }]);
  }

  begin(key: number, value: string): () => void {
    const change: Change = { value, begin: ++this.#time, end: Number.POSITIVE_INFINITY };
    this.#changes[key]!.push(change);
    return () => {
      change.end = ++this.#time;
    };
  }

  /**
   * The allowed values of each key: that of the acknowledged change that started last, and of every change that ended
   * after that start.
   */
  allowed(): string[][] {
    return this.#changes.map((changes) => {
      const acked = changes.filter(({ end }) => end < Number.POSITIVE_INFINITY);
      const last = Math.max(...acked.map(({ begin }) => begin));
      return changes.filter(({ end }) => end >= last).map(({ value }) => value);
    });
  }
}

let written = 0;

async function act(machine: Machine, ledger: KeyRecordLedger, random: SeededRandom): Promise<void> {
  await loiter(random);
  const key = random.below(keys.length);
  const dice = random.below(10);
  if (dice < 5) {
    const value = `value ${++written}`;
    const end = ledger.begin(key, value);
    await machine.store.keyRecords.write([{ key: keys[key]!, bytes: Buffer.from(value) }]);
    end();
  } else if (dice < 6) {
    const end = ledger.begin(key, nothing);
    await machine.store.keyRecords.delete([keys[key]!]);
    end();
  } else if (dice < 8) {
    const { digest, bytes } = random.pick(blobs.slice(0, 12));
    await machine.store.write(bytes);
    await machine.store.delete([digest.hash]);
  } else await machine.clock.runNext();
}

function expectAllowed(found: readonly string[], allowed: readonly string[][], label: string): void {
  const wrong = found.filter((value, key) => !allowed[key]!.includes(value));
  expect(wrong, label).toEqual([]);
}

itRandom('a crash loses no acknowledged key record, and resurrects none', 1, async (random) => {
  let disk: Disk = emptyDisk(random.seed);
  let allowed = keys.map(() => [nothing]);
  for (let session = 0; session < 4; session++) {
    const label = `session ${session}`;
    const machine = await withinAMinute(Machine.start(disk, 'disk', random), lastOn(disk, label));
    const found = await valuesOf(machine);
    expectAllowed(found, allowed, label);
    const ledger = new KeyRecordLedger(found);
    const wrecks: { readonly disk: Disk; readonly allowed: string[][] }[] = [];
    disk.fs.inject = () => {
      if (random.chance(0.03)) wrecks.push({ disk: crashDisk(disk, random.below(2 ** 31)), allowed: ledger.allowed() });
      return undefined;
    };
    for (let group = 0; group < 12; group++) {
      const acts = Array.from({ length: 5 }, () => act(machine, ledger, random));
      await withinAMinute(Promise.all(acts), lastOn(disk, label));
    }
    disk.fs.inject = () => undefined;
    for (const [index, wreck] of wrecks.entries()) {
      const what = `${label}, wreck ${index}`;
      const again = await withinAMinute(Machine.start(wreck.disk, 'disk', random), lastOn(wreck.disk, what));
      expectAllowed(await valuesOf(again), wreck.allowed, what);
    }
    allowed = ledger.allowed();
    disk = crashDisk(disk, random.below(2 ** 31));
  }
});

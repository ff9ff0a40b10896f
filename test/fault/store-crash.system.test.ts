// Crashes the machine at every operation of a scripted workload, including during recovery, and restarts it with
// different subsets of the unsynced data.

import { describe, expect } from 'vitest';
import type { Durability } from '../../src/base/store/blob-store.js';
import { withinAMinute } from '../support/simulation/hang.js';
import { itRandom } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { watchAssertions } from '../support/simulation/watch-assertions.js';
import { blobs, freshBlobs } from './blobs.js';
import { inspect, inspectFiles, inspectLog, presences } from './inspect.js';
import { type Allowed, Ledger, type Presence } from './ledger.js';
import { crashDisk, type Disk, emptyDisk, lastOn, Machine } from './machine.js';
import { loiter } from './slow-file-system.js';
import { begin, live } from './workload.js';

watchAssertions();

/** What a restart must find. */
interface Expected {
  readonly allowed: readonly Allowed[];
  /** The paths that were handed out. */
  readonly paths: readonly string[];
}

/** The state that one crash left. */
interface Wreck extends Expected {
  readonly disk: Disk;
  readonly label: string;
}

/** Captures a crash state before about half of the disk operations, chosen at random. */
class Wrecker {
  readonly wrecks: Wreck[] = [];
  readonly #disk: Disk;
  readonly #random: SeededRandom;
  readonly #label: string;

  constructor(disk: Disk, random: SeededRandom, label: string, expected: () => Expected) {
    this.#disk = disk;
    this.#random = random;
    this.#label = label;
    disk.fs.inject = () => {
      if (random.chance(0.5)) this.stop(expected());
      return undefined;
    };
  }

  stop({ allowed, paths }: Expected): Wreck {
    const seed = this.#random.below(2 ** 31);
    const label = `${this.#label}, stopped before operation ${this.#disk.fs.operations}, crash ${seed}`;
    const wreck = { disk: crashDisk(this.#disk, seed), allowed, paths, label };
    this.wrecks.push(wreck);
    return wreck;
  }

  release(): void {
    this.#disk.fs.inject = () => undefined;
  }
}

interface Run {
  readonly durability: Durability;
  readonly random: SeededRandom;
  readonly conversions: Set<string> | undefined;
  stops: number;
  compactions: number;
}

function expectNoErrors({ reports }: Machine, label: string): void {
  expect(
    reports.filter(({ level }) => level === 'error'),
    label,
  ).toEqual([]);
}

/** Recovers from a crash state, checks and uses the store, and stops it again. */
async function examine(run: Run, wreck: Wreck, stopsInRecovery: boolean): Promise<void> {
  const { random, durability } = run;
  const { disk, allowed, label } = wreck;
  run.stops++;
  const wrecker = stopsInRecovery ? new Wrecker(disk, random, `${label}, in recovery`, () => wreck) : undefined;
  const machine = await Machine.start(disk, durability, random);
  wrecker?.release();
  expect(disk.fs.paths(), label).toEqual(expect.arrayContaining([...wreck.paths]));
  await inspectFiles(machine, label);
  let found = await inspect(machine, allowed, label);
  for (const inner of wrecker?.wrecks ?? []) await examine(run, inner, false);

  const victim = random.below(blobs.length);
  const use = [
    () => Promise.all(freshBlobs.map(({ bytes }) => machine.store.write(bytes))),
    () => machine.store.delete([blobs[victim]!.digest.hash]),
  ];
  for (const step of random.chance(0.5) ? use : use.reverse()) await step();
  found = found.with(victim, 'absent');
  if (random.chance(0.5)) await machine.clock.runNext();
  await inspect(machine, found, `${label}, used`);
  expectNoErrors(machine, label);
  run.compactions += machine.reports.filter(({ message }) => message.startsWith('compacted')).length;
  await examineAgain(run, machine, found, label);
}

/** Checks that a second restart changes nothing, after a clean or unclean stop, with or without the index. */
async function examineAgain(run: Run, before: Machine, found: readonly Presence[], label: string): Promise<void> {
  const { random, durability } = run;
  // Even with memory durability, a listed blob is durable.
  const clean = random.chance(0.3);
  if (clean) await before.store.close();
  const seed = random.below(2 ** 31);
  const disk = crashDisk(before.disk, seed);
  const what = `${label}, then ${clean ? 'closed' : 'crashed'} ${seed}`;
  const machine = await Machine.start(disk, durability, random);
  await inspectFiles(machine, what);
  await inspect(machine, found, what);
  // In `memory` durability, recovery drops the blobs whose files were lost, but the log still has their records.
  if (run.conversions !== undefined && durability === 'disk') await inspectLog(machine, what);
  expect(await presences(machine, freshBlobs), what).toEqual(['present', 'present']);
  expectNoErrors(machine, what);
}

/** Several sessions of one store, each ended by a clean stop or a crash. */
async function liveThrough(run: Run, lifeSeed: number): Promise<void> {
  const { random, durability, conversions } = run;
  let disk = emptyDisk(lifeSeed);
  let expected: Expected = { allowed: blobs.map(() => 'absent'), paths: [] };
  for (let session = 0; session < 3; session++) {
    const label = `${durability}, life ${lifeSeed}, session ${session}`;
    let ledger: Ledger | undefined;
    const now = () => (ledger === undefined ? expected : { allowed: ledger.afterCrash(), paths: ledger.paths });
    const wrecker = new Wrecker(disk, random, label, now);
    const examineAll = async () => {
      for (const wreck of wrecker.wrecks.splice(0)) {
        await withinAMinute(examine(run, wreck, random.chance(0.05)), lastOn(wreck.disk, wreck.label));
      }
    };
    const last = lastOn(disk, label);
    const start = Machine.start(disk, durability, seededRandom(random.below(2 ** 31)));
    const machine = await withinAMinute(start, last);
    ledger = new Ledger(durability, await presences(machine));
    await examineAll();
    const onRefused = (error: unknown) => {
      throw new Error(`${label}: refused`, { cause: error });
    };
    const life = { machine, ledger, random: seededRandom(random.below(2 ** 31)), onRefused, conversions };
    for (let groups = random.between(1, 6); groups > 0; groups--) {
      await withinAMinute(live(life, 1, label), last);
      await examineAll();
    }
    expectNoErrors(machine, label);
    const ending = random.pick(['closed', 'closed', 'crashed', 'killed'] as const);
    if (ending === 'closed') {
      const flushed = ledger.beginFlush();
      await withinAMinute(machine.store.close(), last);
      flushed();
    } else {
      const cut = Promise.all(begin(life));
      cut.catch(() => {});
      for (let turn = 0; turn < 5; turn++) await loiter(random);
      if (ending === 'killed') await machine.kill();
    }
    await examineAll();
    expected = now();
    if (ending !== 'killed') disk = wrecker.stop(expected).disk;
    wrecker.release();
  }
}

function crashTests(durability: Durability): void {
  let stops = 0;
  let compactions = 0;
  itRandom(
    'at any operation loses no durable write, and leaves nothing half done',
    // Without syncs, a life has fewer disk operations at which to crash.
    durability === 'memory' ? 2 : 1,
    async (random) => {
      const run: Run = { durability, random, conversions: undefined, stops: 0, compactions: 0 };
      await liveThrough(run, random.seed);
      stops += run.stops;
      compactions += run.compactions;
    },
    () => {
      expect(stops).toBeGreaterThan(100);
      expect(compactions).toBeGreaterThan(0);
    },
  );

  const conversions = new Set<string>();
  itRandom(
    'during conversions leaves each blob in one of its forms, and keeps the paths that were handed out',
    1,
    (random) => liveThrough({ durability, random, conversions, stops: 0, compactions: 0 }, random.seed),
    () => {
      const expected = ['plain to compressed', 'plain to chunked', 'compressed to chunked', 'chunked to plain'];
      expect([...conversions]).toEqual(expect.arrayContaining(expected));
    },
  );
}

describe("a crash of a store in 'disk' durability", () => crashTests('disk'));
describe("a crash of a store in 'memory' durability", () => crashTests('memory'));

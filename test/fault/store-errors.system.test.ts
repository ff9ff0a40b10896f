// Injects I/O errors and a full disk into a running store: once at every operation, for a period, in the index and in
// compaction. The affected call fails with the right code, other calls succeed, and a restart finds every durable
// write.

import { describe, expect } from 'vitest';
import { CairnError, type ErrorCode, errorCode } from '../../src/base/errors.js';
import type { Durability } from '../../src/base/store/blob-store.js';
import { codeOf } from '../conformance/blob-store-kit.js';
import type { Fault, Operation } from '../support/disk/fault-file-system.js';
import { withinAMinute } from '../support/simulation/hang.js';
import { itRandom } from '../support/simulation/it-random.js';
import { seededRandom } from '../support/simulation/random.js';
import { watchAssertions } from '../support/simulation/watch-assertions.js';
import { blobs, freshBlobs } from './blobs.js';
import { inspect, inspectFiles, presences } from './inspect.js';
import { Ledger } from './ledger.js';
import { crashDisk, type Disk, emptyDisk, lastOn, Machine } from './machine.js';
import { type Life, live } from './workload.js';

watchAssertions();

type Failing = (operation: Operation) => Exclude<Fault, 'crash'> | undefined;

/** Whether this is a sync that durability depends on. The files in the root directory are simply written again. */
const isSync = ({ name, path }: Operation) =>
  (name === 'sync' && !/^\/data\/(table|CAIRN)/.test(path)) || (name === 'syncDirectory' && path !== '/data');
const allAbsent = blobs.map(() => 'absent' as const);

interface Outcome {
  /** The operations that were made to fail. */
  readonly failed: readonly Operation[];
  readonly compactions: number;
  readonly indexFailures: number;
}

interface Plan {
  readonly durability: Durability;
  readonly seed: number;
  readonly failing: Failing;
  /** The probability that an index batch fails with `no_space`. */
  readonly indexFull?: number;
  readonly conversions?: Life['conversions'];
}

/** Runs a workload on a failing disk, checks the store, and restarts it. */
function liveThrough(plan: Plan, label: string): Promise<Outcome> {
  const disk = emptyDisk(plan.seed);
  return withinAMinute(liveOn(disk, plan, label), lastOn(disk, label));
}

async function liveOn(disk: Disk, plan: Plan, label: string): Promise<Outcome> {
  const { durability, seed, failing, indexFull = 0, conversions } = plan;
  const random = seededRandom(seed);
  const failed: Operation[] = [];
  let opening = true;
  const codes = new Set<ErrorCode>();
  disk.fs.inject = (operation) => {
    const fault = failing(operation);
    if (fault === undefined) return undefined;
    failed.push(operation);
    codes.add(isSync(operation) || fault === 'io_error' ? 'storage' : 'no_space');
    // A sync that fails during open fails the open itself, with the code of the fault.
    if (isSync(operation) && opening) codes.add(fault === 'io_error' ? 'storage' : 'no_space');
    return fault;
  };
  let indexFailures = 0;
  disk.index.inject = () => {
    if (!random.chance(indexFull)) return undefined;
    indexFailures++;
    codes.add('no_space');
    return new CairnError('no_space', 'the index is out of space');
  };
  const onRefused = (error: unknown) => {
    if (!codes.has(errorCode(error))) throw new Error(`${label}: ${[...codes]} expected`, { cause: error });
  };

  const machine = await Machine.start(disk, durability, random).catch(onRefused);
  const ledger = new Ledger(durability, allAbsent);
  opening = false;
  const opened = failed.length;
  let compactions = 0;
  if (machine !== undefined) {
    const failures = () =>
      failed.slice(opened).some(isSync) ? Number.POSITIVE_INFINITY : failed.length + indexFailures;
    await live({ machine, ledger, random, onRefused, failures, conversions }, 6, label);
    const syncFailed = failed.slice(opened).some(isSync);
    disk.fs.inject = () => undefined;
    disk.index.inject = () => undefined;
    if (!failed.some(({ name }) => name === 'remove')) expect(machine.filesIn('temp'), label).toEqual([]);
    await expectInOrder({ machine, ledger, random, onRefused }, syncFailed, label);
    compactions = machine.reports.filter(({ message }) => message.startsWith('compacted')).length;
    const flushed = ledger.beginFlush();
    disk.fs.inject = failingClose(failing, failed);
    await machine.store.close().then(syncFailed ? () => {} : flushed, () => {});
  }
  expect(disk.fs.openPaths(), `${label}, left open`).toEqual([]);
  disk.fs.inject = () => undefined;
  disk.index.inject = () => undefined;
  await expectRestart(crashDisk(disk, random.below(2 ** 31)), durability, ledger, random.below(2 ** 31), label);
  await expectRestart(disk, durability, ledger, random.below(2 ** 31), label);
  // After a failed sync, the restarted process has read data that was not on disk, and has rewritten it. Large blob
  // files with memory durability are the exception.
  if (durability === 'memory' && failed.some(isSync)) return { failed, compactions, indexFailures };
  await expectRestart(crashDisk(disk, random.below(2 ** 31)), durability, ledger, random.below(2 ** 31), label);
  return { failed, compactions, indexFailures };
}

function failingClose(failing: Failing, failed: Operation[]) {
  return (operation: Operation) => {
    const fault = failing(operation);
    if (fault !== undefined) failed.push(operation);
    return fault;
  };
}

/** Checks that everything works once the disk has recovered, except writes after a failed sync. */
async function expectInOrder(life: Life, syncFailed: boolean, label: string): Promise<void> {
  const { machine, ledger } = life;
  const { store } = machine;
  const here = await presences(machine);
  if (syncFailed) {
    for (const { bytes } of freshBlobs) expect(await codeOf(store.write(bytes)), label).toBe('storage');
    const present = blobs.filter((_, i) => here[i] === 'present').map(({ digest }) => digest.hash);
    for (const hash of present) expect(await codeOf(store.delete([hash])), label).toBe('storage');
  } else {
    for (const { bytes } of freshBlobs) await store.write(bytes);
    for (const { bytes, digest } of freshBlobs) {
      expect(await store.delete([digest.hash]), label).toEqual([true]);
      expect((await store.write(bytes)).existed, label).toBe(false);
    }
    await store.delete(freshBlobs.map(({ digest }) => digest.hash));
    await machine.clock.runNext();
  }
  await inspect(machine, ledger.whileRunning(), label);
}

async function expectRestart(disk: Disk, durability: Durability, ledger: Ledger, seed: number, label: string) {
  const machine = await Machine.start(disk, durability, seededRandom(seed));
  await inspectFiles(machine, `${label}, restarted`);
  const found = await inspect(machine, ledger.afterCrash(), `${label}, restarted`);
  for (const { bytes } of freshBlobs) await machine.store.write(bytes);
  await machine.store.delete(freshBlobs.map(({ digest }) => digest.hash));
  await inspect(machine, found, `${label}, restarted and used`);
}

function errorTests(durability: Durability, fault: 'io_error' | 'no_space'): void {
  itRandom('tolerates a fault in any single operation', 1, async (random) => {
    const { seed } = random;
    for (let failAt = random.between(1, 3); ; failAt += random.between(1, 10)) {
      const label = `${durability}, ${fault}, life ${seed}, operation ${failAt}`;
      const failing: Failing = ({ number }) => (number === failAt ? fault : undefined);
      const { failed } = await liveThrough({ durability, seed, failing }, label);
      if (failed.length === 0) break;
    }
  });

  const conversions = new Set<string>();
  itRandom(
    'tolerates faults during conversions',
    8,
    async (dice) => {
      const begin = dice.between(15, 120);
      const end = begin + dice.pick([1, 1, 10, 40]);
      const failing: Failing = ({ number }) => (number >= begin && number < end ? fault : undefined);
      await liveThrough({ durability, seed: dice.seed, failing, conversions }, `${durability}, ${fault}, ${dice.seed}`);
    },
    () => expect([...conversions]).toEqual(expect.arrayContaining(['plain to compressed', 'plain to chunked'])),
  );

  let compactions = 0;
  let indexFailures = 0;
  itRandom(
    'tolerates a period of faults',
    8,
    async (dice) => {
      const begin = dice.between(15, 60);
      const end = begin + dice.between(5, 40);
      const chance = dice.pick([0.2, 1]);
      const failing: Failing = (operation) => {
        const fails = operation.number >= begin && operation.number < end && !isSync(operation) && dice.chance(chance);
        return fails ? fault : undefined;
      };
      const label = `${durability}, ${fault}, life ${dice.seed}`;
      const outcome = await liveThrough({ durability, seed: dice.seed, failing, indexFull: 0.3 }, label);
      compactions += outcome.compactions;
      indexFailures += outcome.indexFailures;
    },
    () => {
      expect(indexFailures).toBeGreaterThan(0);
      expect(compactions).toBeGreaterThan(0);
    },
  );
}

describe("a store in 'disk' durability on a failing disk", () => errorTests('disk', 'io_error'));
describe("a store in 'disk' durability on a full disk", () => errorTests('disk', 'no_space'));
describe("a store in 'memory' durability on a failing disk", () => errorTests('memory', 'io_error'));
describe("a store in 'memory' durability on a full disk", () => errorTests('memory', 'no_space'));

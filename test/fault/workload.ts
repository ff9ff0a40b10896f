// A seeded workload: rounds of concurrent writes, deletes, reads, listings and maintenance on a few blobs, and
// optionally conversions. A ledger records every outcome, certain or not.

import { expect } from 'vitest';
import { errorCode } from '../../src/base/errors.js';
import { storeLimits } from '../../src/base/limits/store.js';
import type { BlobSource, WriteOptions } from '../../src/base/store/blob-store.js';
import { compressSegments, noPause, storeAsChunks } from '../support/content/converted-blobs.js';
import { randomSplit, type SeededRandom } from '../support/simulation/random.js';
import { blobs, patternBytes, readWhole, type TestBlob } from './blobs.js';
import { presences } from './inspect.js';
import type { Allowed, Ledger } from './ledger.js';
import type { Machine } from './machine.js';
import { loiter } from './slow-file-system.js';

export interface Life {
  readonly machine: Machine;
  readonly ledger: Ledger;
  readonly random: SeededRandom;
  /** Called with the error of a failed write or delete. Throws if that error is unexpected. */
  readonly onRefused: (error: unknown) => void;
  /**
   * The number of disk failures so far, or infinity after a failed sync. A listing guarantees durability only if the
   * disk does not fail during it.
   */
  readonly failures?: () => number;
  /** If given, each round also converts blobs, and adds each change of form to the set, as in `chunked to plain`. */
  readonly conversions?: Set<string> | undefined;
}

/** Runs the given number of rounds. Between rounds, the visible blobs must match what was acknowledged. */
export async function live(life: Life, groups: number, label: string): Promise<void> {
  for (let group = 0; group < groups; group++) {
    await Promise.all(begin(life));
    await expectVisible(life, `${label}, after group ${group}`);
  }
}

/** Starts a round. */
export function begin(life: Life): Promise<void>[] {
  const acts = Array.from({ length: life.random.between(1, 6) }, () => act(life));
  return life.conversions === undefined ? acts : [...acts, convert(life), convert(life)];
}

const convertible = blobs.flatMap(({ bytes }, index) => (bytes.length > 3000 ? [index] : []));

/** Changes the form of one blob a few times. That never changes whether it is present. */
async function convert(life: Life): Promise<void> {
  const { machine, random, ledger, conversions, onRefused } = life;
  const { store } = machine;
  const index = random.pick(random.chance(0.6) ? convertible.slice(-2) : convertible);
  const blob = blobs[index]!;
  const { hash, size } = blob.digest;
  const formOf = () => store.encodings.findStored(hash)?.encoding ?? 'plain';
  const compress = () =>
    store.encodings.logCompression.has(hash) && random.chance(0.5)
      ? compressSegments(store, [blob])
      : store.encodings.compress(hash, noPause);
  const chunk = () => storeAsChunks(store, blob, 2 * patternBytes);
  const keepPath = () => store.paths.keep(hash).then(ledger.beginPath(index));
  const forgetPath = () => store.paths.forget(hash).finally(ledger.beginPathRemoval(index));
  const isChunkable = size > storeLimits.packedBlobBytesMax && size % 2 === 0;
  const steps: (() => Promise<unknown>)[] = [compress, keepPath, forgetPath, ...(isChunkable ? [chunk] : [])];
  if (!store.has(hash)) await write(life, index);
  for (let count = 0; count < 3; count++) {
    await loiter(random);
    const before = formOf();
    // Few blobs can be chunked, and they seldom stay compressed for long, so an even draw would often miss that change.
    const step = isChunkable && before === 'compressed' && random.chance(0.5) ? chunk : random.pick(steps);
    await step().catch(onRefused);
    if (store.has(hash) && formOf() !== before) conversions!.add(`${before} to ${formOf()}`);
  }
}

async function expectVisible({ machine, ledger }: Pick<Life, 'machine' | 'ledger'>, label: string): Promise<void> {
  const found = await presences(machine);
  const want = ledger.whileRunning();
  expect(found, label).toEqual(want.map((allowed: Allowed, i) => (allowed === 'either' ? found[i] : allowed)));
  expect(machine.disk.fs.paths(), label).toEqual(expect.arrayContaining(ledger.paths));
}

async function act(life: Life): Promise<void> {
  const { random, machine, ledger } = life;
  await loiter(random);
  const dice = random.below(100);
  if (dice < 10) return writeMany(life);
  if (dice < 40) return write(life, random.below(blobs.length));
  if (dice < 70) return remove(life);
  if (dice < 80) return read(life, random.pick(blobs));
  const done = ledger.beginFlush();
  if (dice < 90) {
    const failures = life.failures?.() ?? 0;
    await machine.store.list({ limit: 1000 });
    if (failures < Number.POSITIVE_INFINITY && failures === (life.failures?.() ?? 0)) done();
  } else {
    const writers = random.chance(0.5) ? writeAbsent(life) : undefined;
    const before = machine.reports.length;
    const ran = await machine.clock.runNext();
    const failed = machine.reports.slice(before).filter(({ level, details }) => level === 'error' && 'err' in details);
    for (const { details } of failed) life.onRefused(details.err);
    // A store reports a failed sync once. It never syncs again, so later runs make nothing durable.
    if (ran && failed.length === 0 && life.failures?.() !== Number.POSITIVE_INFINITY) done();
    await writers;
  }
}

/** Rewrites deleted blobs while maintenance may be scanning their tombstones. */
async function writeAbsent(life: Life): Promise<void> {
  const { random, machine } = life;
  for (let turn = 0; turn < 6; turn++) {
    await loiter(random);
    const found = await presences(machine);
    const absent = found.flatMap((presence, i) => (presence === 'absent' ? [i] : []));
    if (absent.length > 0) await Promise.all([write(life, random.pick(absent)), write(life, random.pick(absent))]);
  }
}

async function write(life: Life, index: number): Promise<void> {
  const { machine, ledger, random } = life;
  const blob = blobs[index]!;
  const { source, options, wrong } = randomWrite(random, blob);
  const end = ledger.begin(index, 'present');
  try {
    await machine.store.write(source, options);
    end('acknowledged');
  } catch (error) {
    if (errorCode(error) === 'digest_mismatch' && wrong) return end('nothing happened');
    end('refused');
    life.onRefused(error);
  }
}

async function writeMany({ machine, ledger, random, onRefused }: Life): Promise<void> {
  const chosen = Array.from({ length: random.between(1, 8) }, () => random.below(blobs.length));
  const named = chosen.map((index) => {
    const { bytes, digest } = blobs[index]!;
    const wrong = bytes.length > 0 && random.chance(0.05);
    return { digest, bytes: wrong ? bytes.subarray(1) : bytes, wrong };
  });
  const ends = chosen.map((index) => ledger.begin(index, 'present'));
  try {
    const results = await machine.store.writeMany(named);
    for (const [i, result] of results.entries()) {
      if (!(result instanceof Error)) ends[i]!('acknowledged');
      else if (named[i]!.wrong && errorCode(result) === 'digest_mismatch') ends[i]!('nothing happened');
      else {
        ends[i]!('refused');
        onRefused(result);
      }
    }
  } catch (error) {
    for (const end of ends) end('refused');
    onRefused(error);
  }
}

function randomWrite(random: SeededRandom, { bytes, digest }: TestBlob) {
  const wrong = random.chance(0.05);
  const announced = random.chance(0.5);
  const source: BlobSource = random.chance(0.5) ? bytes : inPieces(random, wrong ? bytes.subarray(1) : bytes);
  const options: WriteOptions = announced || wrong ? { expect: digest } : {};
  return { source, options, wrong: wrong && !(source instanceof Uint8Array) };
}

async function* inPieces(random: SeededRandom, bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (const piece of randomSplit(random, bytes, 40_000)) {
    await loiter(random);
    yield piece;
  }
}

async function remove(life: Life): Promise<void> {
  const { machine, ledger, random } = life;
  const chosen = Array.from({ length: random.pick([1, 1, 1, 2, 4, 8]) }, () => random.below(blobs.length));
  const ends = chosen.map((index) => ledger.begin(index, 'absent'));
  try {
    await machine.store.delete(chosen.map((index) => blobs[index]!.digest.hash));
    for (const end of ends) end('acknowledged');
  } catch (error) {
    for (const end of ends) end('refused');
    life.onRefused(error);
  }
}

/** Checks that a blob is either intact or absent. */
async function read({ machine }: Life, { digest, bytes, hex }: TestBlob): Promise<void> {
  const found = await readWhole(machine.store, digest.hash);
  expect(found === undefined || Buffer.compare(found, bytes) === 0, hex).toBe(true);
}

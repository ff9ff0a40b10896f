// Random tests. A round depends only on its seed. By default the seeds are 1, 2, 3, …, followed by those that
// `test/failed-seeds.txt` lists for the test. CAIRN_SEED sets another first seed, and CAIRN_ROUNDS their number. With
// CAIRN_SECONDS, which the soak sets, each test continues for that long.

import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, it, type TestContext } from 'vitest';
import { formatListedTest, parseSeed, parseTestList, replayTitle } from '../../ci/test-lists.js';
import { projectRoot } from '../runner/project-root.js';
import { watchdog } from '../runner/watchdog.js';
import { type SeededRandom, seededRandom } from './random.js';

declare module 'vitest' {
  interface TaskMeta {
    /** The seed of the current round. It reaches the report even if the round never ends. */
    seed?: number;
  }
}

const defaultSeed = 1;
const firstSeed = parseSeed(process.env.CAIRN_SEED ?? String(defaultSeed));
const soakSeconds = Number(process.env.CAIRN_SECONDS ?? 0);
const givenRounds = process.env.CAIRN_ROUNDS === undefined ? undefined : Number(process.env.CAIRN_ROUNDS);
const failedSeeds = parseTestList(readFileSync(join(projectRoot, 'test/failed-seeds.txt'), 'utf8'));

/** The rounds of a test whose seeds are too slow for every run. `.ci/run --all` sets CAIRN_ALL_SEEDS. */
export function roundsFor({ usual, all }: { readonly usual: number; readonly all: number }): number {
  return process.env.CAIRN_ALL_SEEDS === '1' ? all : usual;
}

/** A test of many short rounds. */
export function itRandom(
  name: string,
  rounds: number,
  round: (random: SeededRandom) => void | Promise<void>,
  /** Runs after the default rounds, to check their coverage. Skipped for other seeds, which may cover less. */
  afterwards?: () => void | Promise<void>,
): void {
  const timeout = 1000 * (1800 + soakSeconds);
  const runRound = (seed: number) => round(seededRandom(seed));
  it(name, { tags: ['random'], timeout }, async (context) => {
    const end = performance.now() + 1000 * soakSeconds;
    const roundsMin = soakSeconds > 0 ? 1 : (givenRounds ?? rounds);
    for (let i = 0; i < roundsMin || performance.now() < end; i++) {
      await withSeed(context, (firstSeed + i) >>> 0, runRound);
      // Rounds that never wait would block the event loop until the last one is over.
      await new Promise(setImmediate);
    }
    if (firstSeed === defaultSeed && soakSeconds === 0 && givenRounds === undefined) await afterwards?.();
  });
  replayFailedSeeds(name, timeout, runRound);
}

export interface Chaos {
  readonly seed: number;
  /** For how long the test injects faults. */
  readonly seconds: number;
  /** Aborted when the test times out. */
  readonly signal: AbortSignal;
}

/** A test of one long round against real processes. The seed decides the faults and the load, but not their timing. */
export function itChaos(name: string, defaultSeconds: number, run: (chaos: Chaos) => Promise<void>): void {
  const seconds = soakSeconds > 0 ? soakSeconds : defaultSeconds;
  const timeout = 1000 * (660 + 4 * seconds);
  const runRound = (seed: number, { signal }: TestContext) => run({ seed, seconds, signal });
  it(name, { tags: ['random'], timeout }, (context) => withSeed(context, firstSeed, runRound));
  replayFailedSeeds(name, timeout, runRound);
}

type Round = (seed: number, context: TestContext) => void | Promise<void>;

function replayFailedSeeds(name: string, timeout: number, round: Round): void {
  const file = relative(projectRoot, expect.getState().testPath!);
  for (const line of failedSeeds.filter((line) => line.file === file && line.title === name)) {
    it(replayTitle(line), { timeout }, (context) => withSeed(context, parseSeed(line.value), round));
  }
}

async function withSeed(context: TestContext, seed: number, round: Round): Promise<void> {
  const { task } = context;
  task.meta.seed = seed;
  watchdog.setLabel(formatListedTest({ file: task.file.name, title: task.name, value: String(seed) }));
  try {
    await round(seed, context);
  } catch (error) {
    // The report of CI has no causes, so the message repeats the innermost one.
    let first = error;
    while (first instanceof Error && first.cause !== undefined) first = first.cause;
    throw new Error(`CAIRN_SEED=${seed} fails: ${String(first).slice(0, 2000)}`, { cause: error });
  }
}

// Compares subjects that do the same work in different ways. Their runs are interleaved, so that a slowdown of the
// machine affects all of them. Warm-up runs are discarded.

import { type Measured, processorSeconds } from './processes.js';
import type { Program } from './programs.js';

export interface Subject {
  readonly name: string;
  /** Target: the minimum ratio to the baseline. */
  readonly budget?: number;
  /** Target: minimum ratios to other subjects, by name. */
  readonly atLeast?: Readonly<Record<string, number>>;
  /** The processes whose CPU time is measured. The default is this process, with the commands that it runs. */
  readonly server?: Measured | readonly Measured[] | undefined;
  /** Target: minimum ratios of other subjects' CPU time per unit to this one's, by name. */
  readonly cpuAtLeast?: Readonly<Record<string, number>>;
  /** Called before each run; not timed. */
  prepare?(): Promise<void>;
  /** Does the work and returns the amount done, in the scenario's unit. */
  run(): Promise<number>;
}

export interface Scenario {
  readonly title: string;
  /** Describes the workload, the client and each subject's durability. */
  readonly about?: string;
  /** The unit of work. Rates are in units per second. */
  readonly unit: string;
  /** Baselines first. Empty if the scenario cannot run on this machine. */
  readonly subjects: readonly Subject[];
  /** Programs that are not installed; their subjects are omitted. */
  readonly missing?: readonly Program[];
  /** The number of leading subjects that are baselines. */
  readonly baselineCount: number;
  /** The baseline that ratios refer to; by default the slowest. */
  readonly baseline?: 'slowest' | 'fastest';
  close(): Promise<void>;
}

export interface Measurement {
  readonly subject: Subject;
  /** Per second. */
  readonly median: number;
  readonly lowest: number;
  readonly highest: number;
  /** CPU time per unit of work. */
  readonly microseconds: number;
}

/** How often each subject runs. */
export interface Effort {
  /** Runs whose results are discarded. */
  readonly warmUps: number;
  readonly runs: number;
}

export async function measure(scenario: Pick<Scenario, 'subjects'>, { warmUps, runs }: Effort): Promise<Measurement[]> {
  const rates = scenario.subjects.map((): number[] => []);
  const times = scenario.subjects.map((): number[] => []);
  for (let round = -warmUps; round < runs; round++) {
    for (const [index, subject] of scenario.subjects.entries()) {
      await subject.prepare?.();
      const processorBefore = await processorSecondsOf(subject);
      const start = performance.now();
      const amount = await subject.run();
      const rate = amount / ((performance.now() - start) / 1000);
      if (round < 0) continue;
      rates[index]!.push(rate);
      times[index]!.push((1e6 * ((await processorSecondsOf(subject)) - processorBefore)) / amount);
    }
  }
  return scenario.subjects.map((subject, index) => {
    const of = rates[index]!;
    const microseconds = median(times[index]!);
    return { subject, median: median(of), lowest: Math.min(...of), highest: Math.max(...of), microseconds };
  });
}

/**
 * Returns the measurements of each round, in the order of the subjects. Each round begins with another subject. Ratios within
 * a round resolve smaller differences than ratios of medians do.
 */
export async function measureRounds(subjects: readonly Subject[], { warmUps, runs }: Effort): Promise<Measurement[][]> {
  const rounds: Measurement[][] = [];
  for (let round = 0; round < warmUps + runs; round++) {
    const rotated = subjects.map((_, at) => subjects[(at + round) % subjects.length]!);
    const measured = await measure({ subjects: rotated }, { warmUps: 0, runs: 1 });
    rounds.push(subjects.map((subject) => measured[rotated.indexOf(subject)]!));
  }
  return rounds.slice(warmUps);
}

async function processorSecondsOf({ server = process }: Subject): Promise<number> {
  const each = await Promise.all([server].flat().map(processorSeconds));
  return each.reduce((sum, seconds) => sum + seconds, 0);
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/** Runs `count` tasks, at most `width` concurrently. */
export async function concurrently(
  width: number,
  count: number,
  task: (index: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await task(next++);
  };
  await Promise.all(Array.from({ length: width }, worker));
}

// Measurements as Markdown, with what a reader needs to judge and to repeat them.

import { execFileSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { cpus, release, totalmem, type } from 'node:os';
import { hashEngine } from '../src/lib/blake3/hasher.js';
import { type Effort, type Measurement, measure, type Scenario } from './harness.js';
import { describeMissing } from './programs.js';

/** Measures a scenario, closes it, and makes a section of it. */
export async function compare(opening: Scenario | Promise<Scenario>, effort: Effort): Promise<string> {
  const scenario = await opening;
  try {
    return formatScenario(scenario, await measure(scenario, effort));
  } finally {
    await scenario.close();
  }
}

function formatScenario(scenario: Scenario, measurements: readonly Measurement[]): string {
  const { title, about, unit, missing = [], yardstickCount, yardstick: which } = scenario;
  const lines = [`## ${title}`, ''];
  if (about !== undefined) lines.push(about, '');
  if (measurements.length > 0) {
    const yardsticks = measurements.slice(0, yardstickCount).map(({ median }) => median);
    const yardstick = which === 'fastest' ? Math.max(...yardsticks) : Math.min(...yardsticks);
    const isTimed = measurements.some(({ microseconds }) => microseconds !== undefined);
    const time = isTimed ? { title: ' µs of processor time each |', rule: '---:|' } : { title: '', rule: '' };
    lines.push(
      `| ${unit} per second | median | lowest–highest | ratio |${time.title} budget |`,
      `|---|---:|---:|---:|${time.rule}---|`,
      ...measurements.map((measurement) => formatRow(measurement, yardstick, measurements, isTimed)),
      '',
    );
  }
  for (const name of missing) lines.push(describeMissing(name), '');
  return lines.join('\n');
}

function formatRow(
  { subject, median, lowest, highest, microseconds }: Measurement,
  yardstick: number,
  all: readonly Measurement[],
  isTimed: boolean,
): string {
  const { name, budget, perSecond, atLeast = {}, spares = {} } = subject;
  const named = (other: string) => all.find((measurement) => measurement.subject.name === other)!;
  const ratio = median / yardstick;
  const budgets = budget === undefined ? [] : [formatBudget(ratio, budget)];
  if (perSecond !== undefined) budgets.push(formatBudget(median, perSecond));
  for (const [other, least] of Object.entries(atLeast)) {
    const times = median / named(other).median;
    budgets.push(`${formatBudget(times, least)} × ${other}: ${times.toFixed(2)}`);
  }
  for (const [other, least] of Object.entries(spares)) {
    const times = named(other).microseconds! / microseconds!;
    budgets.push(`${formatBudget(times, least)} × ${other} by processor time: ${times.toFixed(2)}`);
  }
  const spread = `${formatNumber(lowest)}–${formatNumber(highest)}`;
  const time = isTimed ? ` ${microseconds === undefined ? '' : formatNumber(microseconds)} |` : '';
  return `| ${name} | ${formatNumber(median)} | ${spread} | ${ratio.toFixed(2)} |${time} ${budgets.join('; ')} |`;
}

/** The budget, and whether it is missed. */
export function formatBudget(value: number, least: number): string {
  return `≥ ${formatNumber(least)}${value < least ? ' **missed**' : ''}`;
}

export function formatHeader({ runs }: Effort): string {
  return [
    '# Measured',
    '',
    'Written by `npm run bench`, a part at a time; do not edit. Ratios are to the yardstick of each table, from the same run: its',
    'first row; the slower of its first two where the work cannot be faster than both; the faster of the two where they are other',
    'tools for the same job. Absolute numbers are of the machine that is named below each part, and of that alone.',
    '',
    `Medians of ${runs} runs after a warm-up, where a part does not say otherwise. Clients and servers are processes of their own.`,
    '',
    '',
  ].join('\n');
}

/** A section with what a reader needs to judge it: machine, commit, duration and load. */
export function formatPart(section: string, loadBefore: number, seconds: number): string {
  const load = `load of the machine over the minute before, the bench's own included: ${loadBefore.toFixed(1)}`;
  return `${section}\n${machine()}\nCommit ${commit()}; took ${Math.round(seconds)} s; ${load}.\n`;
}

function machine(): string {
  const all = cpus();
  const hardware = `${all.length} × ${all[0]?.model.trim() ?? 'unknown'}, ${Math.round(totalmem() / 2 ** 30)} GiB`;
  return `${hardware}; ${type()} ${release()}, Node ${process.versions.node}, BLAKE3 ${hashEngine.name}.`;
}

/** Puts a part into the file in place of what it had, in the order of the names. */
export async function record(
  path: string,
  names: readonly string[],
  name: string,
  part: string,
  header: string,
): Promise<void> {
  const recorded = new Map<string, string>();
  const text = await readFile(path, 'utf8').catch(() => '');
  for (const [, known, body] of text.matchAll(/<!-- (\S+) -->\n([\s\S]*?)<!-- end -->/g)) recorded.set(known!, body!);
  recorded.set(name, part);
  const parts = names.flatMap((each) => {
    const body = recorded.get(each);
    return body === undefined ? [] : [`<!-- ${each} -->\n${body}<!-- end -->\n`];
  });
  await writeFile(path, header + parts.join('\n'));
}

function commit(): string {
  try {
    const git = (...args: string[]) => execFileSync('git', args, { encoding: 'utf8' }).trim();
    return (
      git('rev-parse', '--short=12', 'HEAD') + (git('status', '--porcelain', '--', 'src') === '' ? '' : ' with changes')
    );
  } catch {
    return 'unknown';
  }
}

/** With two decimals below 10, without any from there on. */
export function formatNumber(value: number): string {
  return (value < 10 ? Math.round(value * 100) / 100 : Math.round(value)).toLocaleString('en-US');
}

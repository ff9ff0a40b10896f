// The sections of `ranges-by-name` that replay requests: those of real readers, variants of one request, and cold ranges.

import { randomInt } from 'node:crypto';
import { kib, mib } from '../../src/base/units.js';
import { type Effort, type Measurement, measureRounds, median, type Subject } from '../harness.js';
import { dropFromPageCache } from '../page-cache.js';
import type { Measured } from '../processes.js';
import { formatLimit, formatNumber } from '../report.js';
import { headRequest, prepareReplay, type ReplayTarget } from './replay.js';
import { readMilliseconds } from './slow-disk.js';
import type { Trace, TracedRequest } from './trace.js';

export const [rangeBytes, connections] = [64 * kib, 32];
const [variantOfPlainMax, secureOfNginxMax, coldOfNginxMax] = [1.1, 1.15, 1.2];

export interface FileServer {
  readonly name: string;
  readonly server: Measured;
  file(name: string): ReplayTarget;
}

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
}

type Rounds = readonly (readonly Measurement[])[];
type Cost = (measurement: Measurement) => number;

const milliseconds: Cost = ({ median: rate }) => 1000 / rate;
const cpuMicroseconds: Cost = ({ microseconds }) => microseconds;
const medianOf = (rounds: Rounds, at: number, cost: Cost) => median(rounds.map((round) => cost(round[at]!)));
const ratioOf = (rounds: Rounds, at: number, baseline: number, cost: Cost) =>
  median(rounds.map((round) => cost(round[at]!) / cost(round[baseline]!)));

/** These rounds are short, so a full run has more of them. */
const shortRounds = (effort: Effort) => (effort.warmUps === 0 ? effort : { warmUps: 4, runs: 3 * effort.runs });

export const fileOf = ({ fileBytes }: Trace) => `read-${fileBytes}`;

/** `servers` begins with Cairn and nginx. */
export async function realReaders(
  servers: readonly FileServer[],
  traces: readonly Trace[],
  hasTls: boolean,
  effort: Effort,
): Promise<string> {
  const rows = [];
  for (const trace of traces) {
    const subjects: Subject[] = [];
    for (const { name, server, file } of servers) {
      const replay = await prepareReplay(file(fileOf(trace)), trace.requests);
      subjects.push({ name, server, run: () => replay().then(() => 1) });
    }
    const rounds = await measureRounds(subjects, shortRounds(effort));
    rows.push([trace.program, ...timeCells(rounds, hasTls ? secureOfNginxMax : undefined)]);
  }
  const tasks = traces.map(({ program, task, requests }) => {
    const mebibytes = requests.reduce((sum, { bytes }) => sum + bytes, 0) / mib;
    return `${program} ${task} (${requests.length} requests, ${formatNumber(mebibytes)} MiB).`;
  });
  const about = hasTls
    ? 'The same replays. Each connection makes a full handshake.'
    : `This process replays [recorded requests](README.md#real-readers) on warm files of random bytes. ${tasks.join(' ')}`;
  return section(`Ranges of real readers${hasTls ? ', with TLS' : ''}`, about, timeColumns(servers), rows);
}

export async function requestVariants(
  { server, file }: FileServer,
  { name, bytes }: StoredFile,
  effort: Effort,
): Promise<string> {
  const target = file(name);
  const pinned = { ...target, urlFor: (method: string) => `${target.urlFor(method)}?version=1` };
  const count = connections * (effort.warmUps === 0 ? 4 : 100);
  const ranges = (headers = {}) =>
    Array.from({ length: count }, (_, at) => rangeRequest(at % connections, randomInt(bytes - rangeBytes), headers));
  const heads = Array.from({ length: connections }, (_, connection) => ({ ...headRequest, connection }));
  const subjects = [
    rangesSubject('plain', server, target, ranges),
    rangesSubject('with `?version=`', server, pinned, ranges),
    rangesSubject('with `If-Match`', server, target, () => ranges({ 'If-Match': '$etag' })),
    rangesSubject('after a HEAD', server, target, () => [...heads, ...ranges()]),
  ];
  const rounds = await measureRounds(subjects, shortRounds(effort));
  return section(
    'Ranges of 64 KiB with a version, a condition or a HEAD',
    `By file name. In each round, this process requests ${formatNumber(count)} ranges on ${connections} new connections.`,
    ['request', 'µs of CPU time each', 'ratio', 'budget'],
    subjects.map((subject, at) => {
      const ratio = ratioOf(rounds, at, 0, cpuMicroseconds);
      const budget = at === 0 ? '' : formatLimit(ratio, variantOfPlainMax);
      return [subject.name, formatNumber(medianOf(rounds, at, cpuMicroseconds)), ratio.toFixed(2), budget];
    }),
  );
}

/** `servers` are Cairn and nginx on a slow disk. They keep the file in `directories`, and have not read it yet. */
export async function coldRanges(
  servers: readonly FileServer[],
  { name: fileName, bytes }: StoredFile,
  directories: readonly string[],
  effort: Effort,
): Promise<string> {
  const roundsCount = effort.warmUps + effort.runs;
  const count = Math.ceil(bytes / (2 * mib) / roundsCount);
  const stride = Math.floor((bytes - rangeBytes) / (count * roundsCount));
  const subjects = servers.map(({ name, server, file }, at): Subject => {
    // Backward and far apart, so that neither read-ahead nor what a server remembers of a chunk helps.
    let left = count * roundsCount;
    return rangesSubject(name, server, file(fileName), async () => {
      await dropFromPageCache(directories[at]!);
      return Array.from({ length: count }, () => rangeRequest(0, --left * stride));
    });
  });
  return section(
    'Ranges of 64 KiB from a slow disk',
    `By file name, one at a time. A preloaded library adds ${readMilliseconds} ms to each read that misses the page cache.`,
    timeColumns(servers),
    [['a cold range', ...timeCells(await measureRounds(subjects, effort), coldOfNginxMax)]],
  );
}

function rangeRequest(connection: number, start: number, more = {}): TracedRequest {
  const headers = { Range: `bytes=${start}-${start + rangeBytes - 1}`, ...more };
  return { connection, after: 0, method: 'GET', headers, status: 206, bytes: rangeBytes };
}

/** Each run replays new requests, and counts their GETs. */
function rangesSubject(
  name: string,
  server: Measured,
  target: ReplayTarget,
  next: () => TracedRequest[] | Promise<TracedRequest[]>,
): Subject {
  let replay: () => Promise<void>;
  let count = 0;
  const prepare = async () => {
    const requests = await next();
    count = requests.filter(({ method }) => method === 'GET').length;
    replay = await prepareReplay(target, requests);
  };
  return { name, server, prepare, run: () => replay().then(() => count) };
}

function timeColumns(servers: readonly FileServer[]): string[] {
  return ['ms (ms of CPU time)', ...servers.map(({ name }) => name), 'Cairn ÷ nginx', 'budget'];
}

function timeCells(rounds: Rounds, ratioMax: number | undefined): string[] {
  const ratio = ratioOf(rounds, 0, 1, milliseconds);
  const times = rounds[0]!.map((_, at) => {
    const cpu = medianOf(rounds, at, cpuMicroseconds) / 1000;
    return `${formatNumber(medianOf(rounds, at, milliseconds))} (${formatNumber(cpu)})`;
  });
  return [...times, ratio.toFixed(2), ratioMax === undefined ? '' : formatLimit(ratio, ratioMax)];
}

function section(title: string, about: string, columns: readonly string[], rows: readonly string[][]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |\n`;
  const table = `${line(columns)}|---|${'---:|'.repeat(columns.length - 2)}---|\n${rows.map(line).join('')}`;
  return `## ${title}\n\n${about} A ratio is the median of the rounds' ratios.\n\n${table}`;
}

// Measures background garbage collection after files are deleted, and its impact on readers. Several store sizes show
// how the cost scales.

import { randomBytes } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { firstFullGcMilliseconds } from '../../src/store/gc/collector.js';
import { blobCount, deleteFile, pathOf, secondsFor } from '../deletions.js';
import { concurrently, median } from '../harness.js';
import { countGets, put } from '../load.js';
import { blobsPerFile, fillWithFiles } from '../many-files.js';
import { closeAll, processorSeconds, residentMib, type ServerProcess, spawnCairn } from '../processes.js';
import { formatBudget, formatNumber } from '../report.js';
import { defaultThreads } from '../servers.js';

const readBytes = 4096;
const connections = 16;
const deletesInFlight = 32;
const samplesCount = 10;
/** Delay between the start of the full GC scan and the first sample. */
const settleMilliseconds = 1000;
/** One file in this many is deleted. */
const filesPerDeletion = 10;

export interface CollectionOptions {
  /** Store sizes in files, measured in sequence. */
  readonly files: readonly number[];
  /** Duration of one read sample. */
  readonly seconds: number;
  /** Whether to wait for the server's first full GC scan, a minute after startup. */
  readonly waitsForScan: boolean;
  /** A directory that caches filled stores between runs, since filling a large one takes longer than measuring it. */
  readonly kept?: string | undefined;
}

/** A section of the report. */
export async function collection(
  directory: string,
  { files, seconds, waitsForScan, kept }: CollectionOptions,
): Promise<string> {
  const columns: string[][] = [];
  for (const count of files) {
    const data = join(directory, String(count));
    const ids = await fillWithFiles(data, count, { kept });
    columns.push(await collect(data, ids, { seconds, waitsForScan }));
  }
  const row = (name: string, cells: readonly string[]) => `| ${name} | ${cells.join(' | ')} |`;
  return [
    `## Garbage collection: one file in ${filesPerDeletion} is deleted, each of ${blobsPerFile} blobs`,
    '',
    `Tiny blobs in a real store. A minute after startup the server runs a full GC scan. Clients GET ${readBytes} bytes before and during the scan, on ${connections} connections, alternating with an empty server to correct for the machine's current speed. Then files are deleted over HTTP, ${deletesInFlight} in flight, and the server collects their blobs.`,
    '',
    row('files', files.map(formatNumber)),
    `|---|${'---:|'.repeat(files.length)}`,
    ...rowNames.map((name, index) =>
      row(
        name,
        columns.map((column) => column[index]!),
      ),
    ),
    '',
  ].join('\n');
}

const rowNames = [
  'GET throughput during the full scan, relative to before',
  'share of all CPUs that the scan uses',
  'files deleted per second',
  'seconds from then until 99.9 % of their blobs are collected',
  'memory growth, MiB',
];

interface Reading {
  readonly responses: number;
  /** CPU seconds used by the server. */
  readonly processor: number;
  readonly seconds: number;
}

/** A read sample, paired with one of an empty server taken right after it, to cancel drift in the machine's speed. */
interface Sample {
  readonly own: Reading;
  /** Response count relative to the empty server's. */
  readonly relativeToEmpty: number;
  /** The empty server's CPU seconds per response. */
  readonly responseCpu: number;
}

async function reading(server: ServerProcess, path: string, seconds: number): Promise<Reading> {
  const processor = await processorSeconds(server);
  const begun = performance.now();
  const responses = await countGets(server.url, path, connections, seconds);
  return {
    responses,
    processor: (await processorSeconds(server)) - processor,
    seconds: (performance.now() - begun) / 1000,
  };
}

async function collect(
  data: string,
  ids: readonly string[],
  { seconds, waitsForScan }: Pick<CollectionOptions, 'seconds' | 'waitsForScan'>,
): Promise<string[]> {
  const start = performance.now();
  const server = await spawnCairn(data, [defaultThreads]);
  const empty = await spawnCairn(`${data}.empty`, [defaultThreads]);
  try {
    const before = await residentMib(server);
    let most = before;
    const bytes = randomBytes(readBytes);
    const path = pathOf(bytes);
    for (const { url } of [server, empty]) await put(url + path, bytes);
    const sample = async (): Promise<Sample> => {
      const [own, others] = [await reading(server, path, seconds), await reading(empty, path, seconds)];
      return {
        own,
        relativeToEmpty: own.responses / others.responses,
        responseCpu: others.processor / others.responses,
      };
    };
    const takeSamples = async () => {
      const samples: Sample[] = [];
      for (let i = 0; i < samplesCount; i++) samples.push(await sample());
      return samples;
    };
    const until = async (milliseconds: number) => {
      if (waitsForScan) await sleep(start + firstFullGcMilliseconds + milliseconds - performance.now());
    };
    await takeSamples();
    await until(-1000 * (2 * samplesCount + 1) * seconds);
    const alone = await takeSamples();
    await until(settleMilliseconds);
    const beside = await takeSamples();

    // Shuffle: files with the same id prefix share a counter row, on which deletions would contend.
    const deleted = ids.filter((_, index) => index % filesPerDeletion === 0).sort(byEnd);
    // A few unreachable blobs are found only by the next full scan.
    const left = (await blobCount(server)) - Math.floor(0.999 * deleted.length * blobsPerFile);
    const deleting = await secondsFor(() =>
      concurrently(deletesInFlight, deleted.length, (index) => deleteFile(server, deleted[index]!)),
    );
    const collecting = await secondsFor(async () => {
      while ((await blobCount(server)) > left) await sleep(100);
    });
    most = Math.max(most, await residentMib(server));

    const cpuFactor = median(alone.map(({ own, responseCpu }) => own.processor / own.responses / responseCpu));
    const taken = beside.map(
      ({ own, responseCpu }) => (own.processor - cpuFactor * responseCpu * own.responses) / own.seconds,
    );
    const rate = (samples: readonly Sample[]) => median(samples.map(({ relativeToEmpty }) => relativeToEmpty));
    const kept = rate(beside) / rate(alone);
    return [
      `${kept.toFixed(2)}, ${formatBudget(kept, 0.9)}`,
      (median(taken) / availableParallelism()).toFixed(2),
      formatNumber(deleted.length / deleting),
      formatNumber(collecting),
      formatNumber(most - before),
    ];
  } finally {
    await closeAll([server, empty]);
  }
}

function byEnd(one: string, other: string): number {
  return one.slice(-8) < other.slice(-8) ? -1 : 1;
}

// What it takes to collect what deleted files leave behind, and what readers lose meanwhile, in stores of several sizes: so one sees
// how it grows. The server collects by itself, in the background.

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hashHex } from '../../src/base/digest.js';
import { limits } from '../../src/base/limits.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { concurrently, median } from '../harness.js';
import { countGets, put } from '../load.js';
import { blobsPerFile, fillWithFiles } from '../many-files.js';
import { closeAll, processorSeconds, residentMib, type ServerProcess, spawnCairn } from '../processes.js';
import { formatBudget, formatNumber } from '../report.js';
import { defaultThreads } from '../servers.js';

const readBytes = 4096;
const connections = 16;
const deletesAtOnce = 32;
const looksCount = 10;
/** From the time at which the server begins to look at all parts. */
const settleMilliseconds = 1000;
/** One file of so many is deleted. */
const filesPerDeletion = 10;

export interface CollectionOptions {
  /** A store is made for each number, one after the other. */
  readonly files: readonly number[];
  /** Of one look at the readers. */
  readonly seconds: number;
  /** Wait until the server looks at all parts by itself, which takes a minute. */
  readonly waitsForLook: boolean;
  /** Where filled stores stay for the next time, since to fill a large one takes longer than to measure it. */
  readonly kept?: string | undefined;
}

/** A section of the report. */
export async function collection(
  directory: string,
  { files, seconds, waitsForLook, kept }: CollectionOptions,
): Promise<string> {
  const columns: string[][] = [];
  for (const count of files) {
    const data = join(directory, String(count));
    const ids = await (kept === undefined
      ? fillWithFiles(data, count)
      : copyOfFilled(join(kept, String(count)), data, count));
    columns.push(await collect(data, ids, { seconds, waitsForLook }));
  }
  const row = (name: string, cells: readonly string[]) => `| ${name} | ${cells.join(' | ')} |`;
  return [
    `## Collection: one file in ${filesPerDeletion} is deleted, each of ${blobsPerFile} blobs`,
    '',
    `Tiny blobs in a real store. A minute after its start the server looks at all parts; others GET ${readBytes} bytes before and meanwhile, on ${connections} connections, in turns from it and from an empty server, whose rate tells how fast the machine is just then. Then files are deleted over HTTP, ${deletesAtOnce} at once, and the server collects what they had needed.`,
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
  'GETs per second while the server looks at all parts, part of those without',
  'part of all processors that this look takes',
  'first deletion of a blob after a start, seconds',
  'files deleted per second',
  'seconds from then until a thousandth of what they had needed is left',
  'memory for all that, MiB',
];

interface Reading {
  readonly answers: number;
  /** Processor time of the server. */
  readonly processor: number;
  readonly seconds: number;
}

/** Beside an empty server, right after, since a machine is not always equally fast. */
interface Look {
  readonly own: Reading;
  /** Answers as a part of what the empty server gives. */
  readonly besideEmpty: number;
  /** Processor time that the empty server takes for each. */
  readonly answerTime: number;
}

async function reading(server: ServerProcess, path: string, seconds: number): Promise<Reading> {
  const processor = await processorSeconds(server);
  const begun = performance.now();
  const answers = await countGets(server.url, path, connections, seconds);
  return {
    answers,
    processor: (await processorSeconds(server)) - processor,
    seconds: (performance.now() - begun) / 1000,
  };
}

async function copyOfFilled(kept: string, data: string, count: number): Promise<string[]> {
  const idsPath = `${kept}.ids.json`;
  if (!existsSync(idsPath)) {
    await mkdir(dirname(kept), { recursive: true });
    // Fails for what is there already, such as a store that was not filled to its end.
    await mkdir(kept);
    await writeFile(idsPath, JSON.stringify(await fillWithFiles(kept, count)));
  }
  await cp(kept, data, { recursive: true });
  return JSON.parse(await readFile(idsPath, 'utf8'));
}

async function collect(
  data: string,
  ids: readonly string[],
  { seconds, waitsForLook }: Pick<CollectionOptions, 'seconds' | 'waitsForLook'>,
): Promise<string[]> {
  const first = await firstDeletion(data);
  const start = performance.now();
  const server = await spawnCairn(data, [defaultThreads]);
  const empty = await spawnCairn(`${data}.empty`, [defaultThreads]);
  try {
    const before = await residentMib(server);
    let most = before;
    const bytes = randomBytes(readBytes);
    const path = pathOf(bytes);
    for (const { url } of [server, empty]) await put(url + path, bytes);
    const look = async (): Promise<Look> => {
      const [own, others] = [await reading(server, path, seconds), await reading(empty, path, seconds)];
      return { own, besideEmpty: own.answers / others.answers, answerTime: others.processor / others.answers };
    };
    const severalLooks = async () => {
      const looks: Look[] = [];
      for (let i = 0; i < looksCount; i++) looks.push(await look());
      return looks;
    };
    const until = async (milliseconds: number) => {
      if (waitsForLook) await sleep(start + limits.firstCollectionMilliseconds + milliseconds - performance.now());
    };
    await severalLooks();
    await until(-1000 * (2 * looksCount + 1) * seconds);
    const alone = await severalLooks();
    await until(settleMilliseconds);
    const beside = await severalLooks();

    // In no order, since files whose ids begin alike have a row in common, for which deletions would wait.
    const goes = ids.filter((_, index) => index % filesPerDeletion === 0).sort(byEnd);
    // A few parts are found only by the next look at all of them.
    const left = (await blobCount(server)) - Math.floor(0.999 * goes.length * blobsPerFile);
    const deleting = await secondsFor(() =>
      concurrently(deletesAtOnce, goes.length, (index) => deleteFile(server, goes[index]!)),
    );
    const collecting = await secondsFor(async () => {
      while ((await blobCount(server)) > left) await sleep(100);
    });
    most = Math.max(most, await residentMib(server));

    const answerPart = median(alone.map(({ own, answerTime }) => own.processor / own.answers / answerTime));
    const taken = beside.map(
      ({ own, answerTime }) => (own.processor - answerPart * answerTime * own.answers) / own.seconds,
    );
    const rate = (looks: readonly Look[]) => median(looks.map(({ besideEmpty }) => besideEmpty));
    const kept = rate(beside) / rate(alone);
    return [
      `${kept.toFixed(2)}, ${formatBudget(kept, 0.9)}`,
      (median(taken) / availableParallelism()).toFixed(2),
      formatNumber(first),
      formatNumber(goes.length / deleting),
      formatNumber(collecting),
      formatNumber(most - before),
    ];
  } finally {
    await closeAll([server, empty]);
  }
}

/** Seconds for the first deletion of a blob after a start, which has to find out what is needed. */
async function firstDeletion(data: string): Promise<number> {
  const server = await spawnCairn(data, [defaultThreads]);
  try {
    return await secondsFor(() => deleteBlob(server));
  } finally {
    await server.close();
  }
}

async function secondsFor(work: () => Promise<void>): Promise<number> {
  const start = performance.now();
  await work();
  return (performance.now() - start) / 1000;
}

function pathOf(bytes: Uint8Array): string {
  return `/blobs/${hashHex(digestBlob(bytes).hash)}`;
}

async function deleteBlob({ url }: ServerProcess): Promise<void> {
  const bytes = randomBytes(readBytes);
  await put(url + pathOf(bytes), bytes);
  await remove(url + pathOf(bytes));
}

function deleteFile({ url }: ServerProcess, id: string): Promise<void> {
  return remove(`${url}/api/v1/files/${id}`);
}

async function remove(url: string): Promise<void> {
  const answer = await fetch(url, { method: 'DELETE' });
  await answer.arrayBuffer();
  if (!answer.ok) throw new Error(`DELETE ${url}: ${answer.status}`);
}

async function blobCount({ url }: ServerProcess): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return Number(/^cairn_store_blobs (\d+)/m.exec(metrics)![1]);
}

function byEnd(one: string, other: string): number {
  return one.slice(-8) < other.slice(-8) ? -1 : 1;
}

// How the log treats large files: their order after compression, the cost of a deletion, a full disk, and many segments.

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { mib } from '../../src/base/units.js';
import { makeSmallDisk, type SmallDisk, smallDisks } from '../../test/support/disk/small-disk.js';
import { curl } from '../load.js';
import { counterOf, type ServerProcess, spawnCairn } from '../processes.js';
import { formatBudget, formatLimit, formatNumber } from '../report.js';
import { defaultThreads } from '../servers.js';
import { allocatedBytes } from '../trace-run.js';
import { command, noise, putFile, secondsOf } from './content.js';

type Row = readonly [what: string, value: number, budget?: string];

/** A read further than this from both of the two before it counts as a seek. */
const readAheadBytes = 2 * mib;
const descriptorsCount = 1024;

export async function largeFileSeeks(directory: string, mebibytes: number): Promise<string> {
  const [data, journal] = [join(directory, 'data'), join(directory, 'reads')];
  const nodeFlags = ['--import', new URL('./record-reads.js', import.meta.url).href];
  const server = await spawnCairn(data, [], { nodeFlags, env: { READS_JOURNAL: journal } });
  function* text(count: number): Generator<Buffer> {
    for (const piece of noise(count)) yield Buffer.from(piece.toString('base64', 0, 0.75 * mib));
  }
  return section(`reading ${mebibytes} MiB of text after its compression`, server, async () => {
    await putFile(server, 'text', mebibytes, text);
    const gcSeconds = await secondsOf(() => command(server, 'gc'));
    await writeFile(journal, '');
    const seconds = await secondsOf(() => curl(`${server.url}/files/text`));
    const seeks = countSeeks(await readFile(journal, 'utf8'));
    return [
      ['seconds of `cairn gc`', gcSeconds],
      ['MiB in the log afterwards', (await allocatedBytes(join(data, 'log'))) / mib],
      ['seconds of the download, with its reads recorded', seconds],
      ['seeks of more than 2 MiB', seeks, formatLimit(seeks, 64)],
    ];
  });
}

function countSeeks(journal: string): number {
  if (journal === '') throw new Error('no read was recorded');
  const reads = journal
    .trim()
    .split('\n')
    .map((line) => line.split(' ').map(Number) as [number, number, number]);
  return reads.filter(([inode, start], index) =>
    reads
      .slice(Math.max(0, index - 2), index)
      .every(([other, at, length]) => other !== inode || Math.abs(at + length - start) > readAheadBytes),
  ).length;
}

export async function largeFileDeletion(directory: string, mebibytes: number): Promise<string> {
  const server = await spawnCairn(directory, [defaultThreads]);
  const counts = () => Promise.all([allocatedBytes(join(directory, 'log')), counterOf(server, 'io', 'wchar')]);
  return section(`deleting one of eight concurrent uploads of ${formatNumber(mebibytes)} MiB`, server, async () => {
    const uploadSeconds = await secondsOf(() =>
      Promise.all(Array.from({ length: 8 }, (_, index) => putFile(server, `file-${index}`, mebibytes))),
    );
    const before = await counts();
    await command(server, 'file', 'rm', 'file-3');
    const seconds = await secondsOf(() => command(server, 'gc'));
    const after = await counts();
    const freedBytes = Math.max(0, before[0] - after[0]);
    const ratio = (after[1] - before[1]) / freedBytes;
    return [
      ['seconds of the uploads', uploadSeconds],
      ['seconds of `cairn gc`', seconds],
      ['MiB freed', freedBytes / mib],
      ['bytes rewritten for each byte freed', ratio, formatLimit(ratio, 1)],
    ];
  });
}

/** Each round deletes two files, and writes their replacements concurrently. */
export function largeFilesOnFullDisk(mebibytes: number, roundsCount: number): Promise<string> {
  const title = `replacing files on a tmpfs of ${formatNumber(mebibytes)} MiB`;
  const fileMebibytes = Math.ceil(mebibytes / 45.1);
  const filesCount = Math.floor((0.89 * mebibytes) / fileMebibytes);
  return onSmallDisk(title, mebibytes, async (disk) => {
    const server = await spawnCairn(join(disk.directory, 'data'), [defaultThreads]);
    const writeSeconds: number[] = [];
    let refusedCount = 0;
    const replace = async (index: number) => {
      const name = `file-${index % filesCount}`;
      await (await fetch(`${server.url}/files/${name}`, { method: 'DELETE' })).arrayBuffer();
      writeSeconds.push(await secondsOf(() => putFile(server, name, fileMebibytes).catch(() => refusedCount++)));
    };
    return section(title, server, async () => {
      for (let index = 0; index < filesCount; index++) await replace(index);
      const seconds = await secondsOf(async () => {
        for (let round = 0; round < roundsCount; round++) {
          await Promise.all([replace(7 * round), replace(7 * round + 3), round % 2 === 1 && command(server, 'gc')]);
        }
      });
      return [
        ['live data, % of the disk', (100 * filesCount * fileMebibytes) / mebibytes],
        [
          `seconds to replace ${2 * roundsCount} files of ${fileMebibytes} MiB, half of them during \`cairn gc\``,
          seconds,
        ],
        ['seconds of the slowest write', Math.max(...writeSeconds)],
        ['refused writes', refusedCount, formatLimit(refusedCount, 0)],
      ];
    });
  });
}

/** The disk is small when the server starts, and grows afterwards, so that each segment has 1 MiB. */
export function largeFileSegments(count: number): Promise<string> {
  const title = `many segments with ${formatNumber(descriptorsCount)} descriptors`;
  return onSmallDisk(title, 64, async (disk) => {
    const data = join(disk.directory, 'data');
    const entry = ['prlimit', `--nofile=${descriptorsCount}`];
    const server = await spawnCairn(data, ['--workers=2', '--chunking=fixed:1MiB'], { entry });
    return section(title, server, async () => {
      disk.resize(`${2 * count + 1024}m`);
      const names = ['a', 'b', 'c', 'd'];
      const writeSeconds = await secondsOf(async () => {
        for (const name of names) await putFile(server, name, count / names.length);
      });
      const readSeconds = await secondsOf(() => Promise.all(names.map((name) => curl(`${server.url}/files/${name}`))));
      const segmentsCount = (await readdir(join(data, 'log'))).filter((name) => /^\d/.test(name)).length;
      return [
        ['seconds to write them', writeSeconds],
        ['seconds to read them, in four downloads', readSeconds],
        ['open descriptors afterwards', (await readdir(`/proc/${server.pid}/fd`)).length],
        ['segments served', segmentsCount, formatBudget(segmentsCount, count)],
      ];
    });
  });
}

async function onSmallDisk(
  title: string,
  mebibytes: number,
  measure: (disk: SmallDisk) => Promise<string>,
): Promise<string> {
  if (smallDisks === undefined) return `## Large files: ${title}\n\nOmitted: only root can mount a tmpfs.\n`;
  const disk = await makeSmallDisk(`${mebibytes}m`);
  return measure(disk).finally(disk.remove);
}

/** Closes the server. */
async function section(title: string, server: ServerProcess, measure: () => Promise<Row[]>): Promise<string> {
  let rows: Row[];
  try {
    rows = await measure();
  } finally {
    await server.close();
  }
  const lines = rows.map(([what, value, budget = '']) => `| ${what} | ${formatNumber(value)} | ${budget} |`);
  return [`## Large files: ${title}`, '', '| one run | measured | budget |', '|---|---:|---|', ...lines, ''].join('\n');
}

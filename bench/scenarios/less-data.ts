// Measures the bytes that two versions of real packages take on a slow link and on the server's disk, and the time to
// move them. Bytes are exact, and the link bounds the times, so each transfer runs once.

import { createHash } from 'node:crypto';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { bytesIn, type Corpus, changedBytes, filesIn, type Package } from '../less-data/corpus.js';
import { Link } from '../less-data/link.js';
import { type CairnTool, openCairnTool, openRestic, openRsync, type Tool } from '../less-data/tools.js';
import { put } from '../load.js';
import { spawnBazelRemote } from '../peers/bazel-remote.js';
import { describeMissing, missingPrograms } from '../programs.js';
import { formatNumber } from '../report.js';

const mib = 2 ** 20;
const megabits = 100;

interface Cost {
  readonly bytes: number;
  readonly seconds: number;
}

/** For each version of a package. */
type Costs = readonly { readonly up: Cost; readonly down: Cost }[];

interface Outcome {
  readonly name: string;
  readonly costs: ReadonlyMap<Package, Costs>;
  /** The disk use for `Corpus.packages`. */
  readonly disk: readonly (readonly [label: string, bytes: number])[];
}

type Opener<T extends Tool> = (directory: string, link: Link) => Promise<T>;

async function withTool<T extends Tool, R>(
  directory: string,
  open: Opener<T>,
  body: (tool: T, link: Link) => Promise<R>,
) {
  await mkdir(directory, { recursive: true });
  const link = await Link.open(megabits);
  const tool = await open(directory, link);
  try {
    return await body(tool, link);
  } finally {
    link.close();
    await tool.close();
  }
}

async function costOf(link: Link, transfer: () => Promise<unknown>): Promise<Cost> {
  const [before, start] = [link.bytes, performance.now()];
  await transfer();
  return { bytes: link.bytes - before, seconds: (performance.now() - start) / 1000 };
}

function moveCorpus<T extends Tool>(
  directory: string,
  open: Opener<T>,
  { packages, updates }: Pick<Corpus, 'packages' | 'updates'>,
  diskOf: (tool: T) => Promise<Outcome['disk']> = async () => [],
): Promise<Outcome> {
  return withTool(directory, open, async (tool, link) => {
    const costs = new Map<Package, Costs>();
    const move = async (each: Package) => {
      const name = `package-${costs.size}`;
      const target = join(directory, name);
      const measured = [];
      for (const source of each.versions) {
        const up = await costOf(link, () => tool.upload(source, name));
        measured.push({ up, down: await costOf(link, () => tool.download(name, target)) });
        if ((await changedBytes(target, source)) > 0) throw new Error(`${tool.name} did not restore ${source}`);
      }
      costs.set(each, measured);
    };
    for (const each of packages) await move(each);
    const disk = await diskOf(tool);
    for (const each of updates) await move(each);
    return { name: tool.name, costs, disk };
  });
}

async function bazelRemoteBytes(directory: string, { packages }: Corpus): Promise<number | undefined> {
  const server = await spawnBazelRemote(directory, { storage_mode: 'zstd' });
  if (server === undefined) return undefined;
  try {
    for (const version of packages.flatMap(({ versions }) => versions)) {
      for (const path of await filesIn(version)) {
        const bytes = await readFile(path);
        await put(`${server.url}/cas/${createHash('sha256').update(bytes).digest('hex')}`, bytes);
      }
    }
  } finally {
    await server.close();
  }
  return bytesIn(directory);
}

const percent = (part: number, whole: number) => `${((100 * part) / whole).toFixed(2)} %`;
const atMost = (value: number, most: number, text: string) => `≤ ${text}${value > most ? ' **missed**' : ''}`;
const table = (head: readonly string[], rows: readonly (readonly string[])[]) =>
  [head, head.map((title, at) => (at === 0 || title === 'budget' ? '---' : '---:')), ...rows]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');

/** Inserts a few bytes into a large file, and moves the new version with each pair of commands. */
async function smallEdit(directory: string, executable: string): Promise<string> {
  const original = (await readFile(executable)).subarray(0, 100e6);
  const middle = original.length >> 1;
  const edited = Buffer.concat([original.subarray(0, middle), Buffer.from('a small edit'), original.subarray(middle)]);
  const [source, target] = [join(directory, 'source'), join(directory, 'target')];
  const [file, copy] = [join(source, 'large'), join(target, 'large')];
  let digest = '';
  const ways: Record<string, readonly [(tool: CairnTool) => Promise<unknown>, (tool: CairnTool) => Promise<unknown>]> =
    {
      '`sync`, `checkout`': [(tool) => tool.upload(source, 'large'), (tool) => tool.download('large', target)],
      '`put`, `get -o`': [
        async (tool) => {
          digest = /blake3:\w+/.exec(await tool.command('memory', 'put', file))![0];
        },
        (tool) => tool.command('memory', 'get', digest, '-o', copy),
      ],
      '`file put`, `file get -o`': [
        (tool) => tool.command('memory', 'file', 'put', file),
        (tool) => tool.command('memory', 'file', 'get', 'large', '-o', copy),
      ],
    };
  const rows: string[][] = [];
  for (const [name, [upload, download]] of Object.entries(ways)) {
    for (const path of [source, target])
      await rm(path, { recursive: true, force: true }).then(() => mkdir(path, { recursive: true }));
    await withTool(join(directory, `${rows.length}`), openCairnTool, async (tool, link) => {
      let bytes: number[] = [];
      for (const version of [original, edited]) {
        await writeFile(file, version);
        const before = await bytesIn(tool.data);
        const [up, down] = [await costOf(link, () => upload(tool)), await costOf(link, () => download(tool))];
        if (!version.equals(await readFile(copy))) throw new Error(`${name} did not restore the file`);
        await tool.command('memory', 'gc');
        bytes = [up.bytes, down.bytes, (await bytesIn(tool.data)) - before];
      }
      rows.push([
        name,
        ...bytes.map((part) => percent(part, edited.length)),
        atMost(Math.max(...bytes), 0.03 * edited.length, '3 % each'),
      ]);
    });
  }
  return [
    `## Less data: a small edit of a file of ${formatNumber(original.length / 1e6)} MB`,
    'Twelve bytes are inserted in the middle of an executable. Transfers count all TCP payload in both directions. Stored bytes are the growth of the data directory after `cairn gc`; until then, a blob takes its full size. `sync` runs as on a new machine, without a cache.',
    table(['of the file', 'moved up', 'moved down', 'stored', 'budget'], rows),
  ].join('\n\n');
}

async function updatesSection({ packages, updates }: Corpus, [ours, ...others]: readonly Outcome[]): Promise<string> {
  const rows: string[][] = [];
  for (const each of [...packages, ...updates]) {
    const changed = await changedBytes(...each.versions);
    const second = ({ costs }: Outcome) => costs.get(each)![1]!;
    const both = (outcome: Outcome) =>
      `${percent(second(outcome).up.bytes, changed)} / ${percent(second(outcome).down.bytes, changed)}`;
    const most = Math.max(second(ours!).up.bytes, second(ours!).down.bytes);
    const budget = /TypeScript|JDK/.test(each.name) ? atMost(most, 0.05 * changed, '5 %') : '';
    rows.push([each.name, formatNumber(changed / mib), both(ours!), ...others.map(both), budget]);
  }
  return [
    '## Less data: the next version of a package',
    'Bytes moved up / down, as a fraction of the size of the changed files. The uploading client has no cache, and the downloading one has the previous version. Linked executables share little, so their figures are mostly compression.',
    table(['package', 'MiB changed', ours!.name, ...others.map(({ name }) => name), 'budget'], rows),
  ].join('\n\n');
}

function diskSection(sizes: Outcome['disk']): string {
  const bytesOf = (label: string) => sizes.find(([name]) => name === label)?.[1];
  const budgetOf = (bytes: number) => {
    const [bazelRemote, restic] = [bytesOf('bazel-remote'), bytesOf('restic')];
    return [
      ...(bazelRemote
        ? [`${atMost(bytes, bazelRemote, '1')} × bazel-remote: ${(bytes / bazelRemote).toFixed(2)}`]
        : []),
      ...(restic ? [`${atMost(bytes, 1.15 * restic, '1.15')} × restic: ${(bytes / restic).toFixed(2)}`] : []),
    ].join('; ');
  };
  return [
    '## Less data: disk for both versions of the packages',
    "All packages above but the JDK. The total size of the server's files, with its index and metadata, but without Cairn's reserve. bazel-remote and restic compress, as they do by default.",
    table(
      ['store', 'MiB', 'budget'],
      sizes.map(([name, bytes]) => [name, formatNumber(bytes / mib), name === converted ? budgetOf(bytes) : '']),
    ),
  ].join('\n\n');
}

const converted = 'Cairn, once the blobs are cold or after `cairn gc`';

/** The time that Cairn and rsync take to move both versions of the packages. */
export async function slowLink(directory: string, { packages }: Corpus): Promise<string> {
  const missing = missingPrograms(['rsync']);
  const corpus = { packages, updates: [] };
  const ours = await moveCorpus(join(directory, 'cairn'), openCairnTool, corpus);
  const rsync = missing.length > 0 ? undefined : await moveCorpus(join(directory, 'rsync'), openRsync, corpus);
  const ways = ['up', 'down'] as const;
  const total = ({ costs }: Outcome, way: 'up' | 'down', of: keyof Cost) =>
    [...costs.values()].flat().reduce((sum, cost) => sum + cost[way][of], 0);
  const row = (outcome: Outcome, budget: string) => [
    outcome.name,
    ...ways.flatMap((way) => [
      total(outcome, way, 'seconds').toFixed(1),
      formatNumber(total(outcome, way, 'bytes') / mib),
    ]),
    budget,
  ];
  const budgets = ways.flatMap((way) => {
    const ratio = rsync && total(ours, way, 'seconds') / total(rsync, way, 'seconds');
    return ratio === undefined ? [] : `${way} ${atMost(ratio, 1.2, '1.2')} × rsync: ${ratio.toFixed(2)}`;
  });
  return `${[
    `## Less data: both versions over a link of ${megabits} Mbit/s`,
    `${packages.map(({ name }) => name).join('; ')}. Each version goes up and then down, including the start of each command. The link is a proxy on loopback that adds no latency. Cairn's blobs are still plain, so it compresses as it sends. rsync keeps only the newest version, and does not sync it to disk.`,
    table(
      ['tool', 'seconds up', 'MiB up', 'seconds down', 'MiB down', 'budget'],
      [row(ours, budgets.join('; ')), ...(rsync ? [row(rsync, '')] : [])],
    ),
    ...missing.map(describeMissing),
  ].join('\n\n')}\n`;
}

/** Three sections of the report. */
export async function lessData(directory: string, corpus: Corpus): Promise<string> {
  const missing = missingPrograms(['restic', 'rclone', 'rsync', 'bazel-remote']);
  const at = (name: string) => join(directory, name);
  const plainDisk = async ({ name, data }: Tool) => [[name, await bytesIn(data)] as const];
  const ours = await moveCorpus(at('cairn'), openCairnTool, corpus, async (tool) => {
    const fresh = await bytesIn(tool.data);
    await tool.command('downloads', 'gc');
    return [
      ['Cairn, just written', fresh],
      [converted, await bytesIn(tool.data)],
    ];
  });
  const outcomes = [ours];
  if (!missing.includes('restic') && !missing.includes('rclone'))
    outcomes.push(await moveCorpus(at('restic'), openRestic, corpus, plainDisk));
  if (!missing.includes('rsync')) outcomes.push(await moveCorpus(at('rsync'), openRsync, corpus));
  const theirs = await bazelRemoteBytes(at('bazel-remote'), corpus);
  return `${[
    await smallEdit(at('edit'), corpus.executable),
    await updatesSection(corpus, outcomes),
    diskSection([...outcomes.flatMap(({ disk }) => disk), ...(theirs ? [['bazel-remote', theirs] as const] : [])]),
    ...missing.map(describeMissing),
  ].join('\n\n')}\n`;
}

// Named files on one server, beside MinIO and SeaweedFS, and on three, beside Garage: the servers' CPU time for each call.

import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { kib, mib } from '../../src/base/units.js';
import { FileClient } from '../../src/client/client.js';
import { firstFullGcMilliseconds } from '../../src/store/gc/collector.js';
import { type FileCall, FileLoad } from '../file-load.js';
import { type Effort, type Measurement, measure } from '../harness.js';
import {
  cairnFiles,
  type FileStore,
  startGarageFiles,
  startMinioFiles,
  startSeaweedFiles,
} from '../peers/file-stores.js';
import { counterOf } from '../processes.js';
import { describeMissing, missingPrograms, type Program } from '../programs.js';
import { formatLimit, formatNumber } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn, spawnSecuredCluster, withToken } from '../secured-cairn.js';
import { replicaDefaults } from '../servers.js';

/** `callOf` returns undefined for a store without that call. */
type Row = readonly [title: string, size: number, lanes: number, callOf: (load: FileLoad) => FileCall | undefined];

const rows: readonly Row[] = [
  ['put 4 KiB', 4 * kib, 16, ({ put }) => put],
  ['put 4 KiB, one at a time', 4 * kib, 1, ({ put }) => put],
  ['get 4 KiB', 4 * kib, 16, ({ get }) => get],
  ['get 4 KiB, one at a time', 4 * kib, 1, ({ get }) => get],
  ['overwrite 4 KiB', 4 * kib, 16, ({ overwrite }) => overwrite],
  ['list 100 of 4 KiB', 4 * kib, 4, ({ store: { list }, prefix }) => list && (() => list(prefix))],
  ['put 300 KiB', 300 * kib, 16, ({ put }) => put],
  ['get 300 KiB', 300 * kib, 16, ({ get }) => get],
  ['mixed 300 KiB, a tenth puts', 300 * kib, 16, (load) => (lane) => load[randomInt(10) ? 'get' : 'put'](lane)],
  ['put 4 MiB', 4 * mib, 8, ({ put }) => put],
  ['get 4 MiB', 4 * mib, 8, ({ get }) => get],
  ['put 64 MiB', 64 * mib, 1, ({ put }) => put],
  ['get 64 MiB', 64 * mib, 1, ({ get }) => get],
  ['range of 64 KiB in 64 MiB', 64 * mib, 16, (load) => () => load.getRange(64 * kib)],
  ['delete 4 KiB', 4 * kib, 16, ({ store: { remove }, names }) => remove && (() => remove(names.pop()!))],
];

const library = 'through the library';
const libraryRows = /^(put|get) (4|300) KiB$|^put 64 MiB$/;

interface MeasuredRow {
  readonly title: string;
  readonly measurements: readonly Measurement[];
}

interface Deployment {
  readonly title: string;
  readonly method: string;
  startCairn(directory: string): Promise<SecuredCairn[]>;
  readonly peers: readonly (readonly [Program, start: (directory: string) => Promise<FileStore | undefined>])[];
  /** What each row is compared with. */
  readonly baseline: string;
  readonly budgets: { readonly puts: number; readonly all: number; readonly mebibytes: number };
}

export const oneServer: Deployment = {
  title: 'named files on one server',
  method: `Cairn runs ${withToken}, and the TypeScript library calls the same server. MinIO checks a signature. SeaweedFS has no authentication, and syncs content but not names, so its deletes are left out.`,
  startCairn: async (directory) => [await spawnSecuredCairn(directory, [], 'read,write,delete')],
  peers: [
    ['minio', startMinioFiles],
    ['weed', startSeaweedFiles],
  ],
  baseline: 'the cheaper peer',
  budgets: { puts: 0.9, all: 0.85, mebibytes: 400 },
};

export const threeReplicas: Deployment = {
  title: 'named files on three replicas',
  method: `Each call goes to a random node, except that the TypeScript library chooses by itself. CPU time is the sum over the nodes, and memory that of the largest. Cairn runs with Raft, ${replicaDefaults.label}, with a token. Garage checks a signature, and syncs its data and metadata, which is not its default. It runs no consensus for names.`,
  startCairn: spawnSecuredCluster,
  peers: [['garage', startGarageFiles]],
  baseline: 'Garage',
  budgets: { puts: 0.6, all: 0.6, mebibytes: 300 },
};

/** `seconds` is the length of one run. */
export async function fileStores(
  deployment: Deployment,
  directory: string,
  seconds: number,
  effort: Effort,
): Promise<string> {
  const cairn = await deployment.startCairn(join(directory, 'cairn'));
  const stores = [cairnFiles(...cairn), libraryFiles(cairn)];
  try {
    for (const [, start] of deployment.peers) {
      const peer = await start(join(directory, 'peer'));
      if (peer !== undefined) stores.push(peer);
    }
    // Otherwise the one scan that follows Cairn's start would be charged to whichever rows it falls into.
    if (effort.warmUps > 0) await sleep(firstFullGcMilliseconds);
    const sizes = new Set(rows.map(([, size]) => size));
    const loads = [...sizes].flatMap((size) => stores.map((store) => new FileLoad(store, size)));
    const measured: MeasuredRow[] = [];
    for (const [title, size, lanes, callOf] of rows) {
      // The first row also gives V8 time to compile the server.
      const warmUps = effort.warmUps * (measured.length === 0 ? 3 : 1);
      const subjects = loads.flatMap((load) => {
        const call = load.size === size && (load.store.name !== library || libraryRows.test(title)) && callOf(load);
        const callsMax = title.startsWith('delete')
          ? Math.floor(load.names.length / (warmUps + effort.runs))
          : Infinity;
        return call ? load.subject(call, lanes, seconds, callsMax) : [];
      });
      measured.push({ title, measurements: await measure({ subjects }, { ...effort, warmUps }) });
    }
    return await report(deployment, stores, measured, seconds);
  } finally {
    await Promise.all(stores.map((store) => store.close()));
  }
}

function libraryFiles(servers: readonly SecuredCairn[]): FileStore {
  const client = new FileClient({ addresses: servers.map(({ url }) => url), token: servers[0]!.token });
  return {
    name: library,
    servers,
    put: (name, bytes) => client.upload(name, bytes),
    get: async (name) => (await client.download(name)).length,
    close: async () => client.close(),
  };
}

async function report(
  { title, method, peers, baseline, budgets }: Deployment,
  stores: readonly FileStore[],
  measured: readonly MeasuredRow[],
  seconds: number,
): Promise<string> {
  const names = stores.map(({ name }) => name);
  const find = ({ measurements }: MeasuredRow, name: string) =>
    measurements.find(({ subject }) => subject.name === name);
  const cost = (row: MeasuredRow, name: string) => find(row, name)?.microseconds ?? Infinity;
  const besidePeers = (row: MeasuredRow) =>
    cost(row, 'Cairn') / Math.min(...names.slice(2).map((peer) => cost(row, peer)));
  const meanOf = (titles: RegExp, ratioOf: (row: MeasuredRow) => number) => {
    const ratios = measured
      .filter(({ title }) => titles.test(title))
      .map(ratioOf)
      .filter((ratio) => ratio > 0);
    return ratios.reduce((product, ratio) => product * ratio, 1) ** (1 / ratios.length);
  };
  const cell = (each: Measurement | undefined) =>
    each ? `${formatNumber(each.microseconds)} (${formatNumber(each.median)})` : '';
  const line = (...cells: string[]) => `| ${cells.join(' | ')} |`;
  const budget = (title: string, value: number, most: number) =>
    line(title, formatNumber(value), formatLimit(value, most));
  const peakOf = async ({ servers }: FileStore) =>
    Math.max(...(await Promise.all(servers.map((server) => counterOf(server, 'status', 'VmHWM'))))) / kib;
  const peaks = await Promise.all(stores.map(peakOf));
  return [
    `## File stores: ${title}`,
    '',
    `The client is this process, over HTTP/1.1, and each run takes ${seconds} s. The servers first idle for a minute, which Cairn ends with its GC scan after a start. ${method} The files are random, and share no chunk. Up to 16 calls are in flight: 8 for 4 MiB, 4 for lists, and one for all of 64 MiB.`,
    '',
    line('µs of CPU time (calls per second)', ...names, `Cairn ÷ ${baseline}`),
    `|---|${'---:|'.repeat(names.length + 1)}`,
    ...measured.map((row) =>
      line(
        row.title,
        ...names.map((name) => cell(find(row, name))),
        besidePeers(row) > 0 ? besidePeers(row).toFixed(2) : '',
      ),
    ),
    line('peak memory, MiB', ...peaks.map((peak, at) => (names[at] === library ? '' : formatNumber(peak))), ''),
    '',
    '| geometric means of CPU time, and memory | measured | budget |',
    '|---|---:|---|',
    budget(`the five puts, beside ${baseline}`, meanOf(/^put/, besidePeers), budgets.puts),
    budget(`all rows, beside ${baseline}`, meanOf(/./, besidePeers), budgets.all),
    budget(
      'puts and gets of 4 and 300 KiB through the library, beside plain HTTP',
      meanOf(/^(put|get) \d+ KiB$/, (row) => cost(row, library) / cost(row, 'Cairn')),
      1.1,
    ),
    budget("Cairn's peak memory, MiB", peaks[0]!, budgets.mebibytes),
    '',
    ...missingPrograms(peers.map(([program]) => program)).map((name) => `${describeMissing(name)}\n`),
  ].join('\n');
}

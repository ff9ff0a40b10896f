// Bazel's remote cache calls, against a Cairn cache with accounts and against bazel-remote. Every written blob is new.

import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { type BuildOutput, buildOutput, writeCall } from '../build-outputs.js';
import { type GrpcCall, GrpcConnection, grpcCall } from '../grpc-load.js';
import { concurrently, type Effort, type Measurement, measure, type Subject } from '../harness.js';
import { bazelRemoteDurability, spawnBazelRemote } from '../peers/bazel-remote.js';
import * as api from '../peers/remote-execution.js';
import { closeAll, type ServerProcess } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatBudget, formatNumber } from '../report.js';
import { largeCache, spawnSecuredCairn } from '../secured-cairn.js';

const kib = 1024;
const mib = 1024 * kib;
const severalConnections = 4;
const meanRatioMin = 1.5;

/** A workload. It yields one row for one connection, and one for several. */
interface Work {
  readonly title: string;
  /** Calls in flight. */
  readonly width: number;
  /** The calls of one run. Not timed. */
  calls(): readonly GrpcCall[];
  /** Setup calls that store the data which `calls` read. */
  stored?(): Iterable<GrpcCall>;
  /** The least size of a correct response. */
  readonly responseBytesMin?: number;
  /** Whether to leave out the uncompressed bazel-remote. */
  readonly isSlowToStore?: true;
}

interface Server {
  readonly process: ServerProcess;
  readonly connections: readonly GrpcConnection[];
}

const many = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const pick = <T>(items: readonly T[]): T => items[randomInt(items.length)]!;
const digestOf = ({ sha256, size }: BuildOutput): api.Sha256Digest => ({ sha256, size });

const batchUpdate = (blobs: readonly BuildOutput[]) => grpcCall(api.batchUpdateBlobs, [api.batchUpdateMessage(blobs)]);

/** `some` scales a count down for a quick run. */
function actionWorks(some: (count: number) => number): Work[] {
  const outputs = many(some(3000), () => buildOutput(kib));
  const actions = many(some(5000), () => buildOutput(100));
  const update = (action: BuildOutput) => {
    const three = many(3, () => pick(outputs));
    return grpcCall(api.updateActionResult, [api.actionResultMessage(action, three)]);
  };
  return [
    {
      title: 'GetActionResult, 3 outputs',
      width: 16,
      stored: () => [...outputs.map((blob) => writeCall(blob)), ...actions.map(update)],
      calls: () => many(some(15_000), () => grpcCall(api.getActionResult, [api.getActionResultMessage(pick(actions))])),
    },
    {
      title: 'UpdateActionResult, 3 outputs',
      width: 16,
      calls: () => many(some(4000), () => update(buildOutput(100))),
    },
  ];
}

function transferWorks(some: (count: number) => number): Work[] {
  const sizes = [
    { name: '4 KiB', size: 4 * kib, reads: some(15_000), writes: some(4000), width: 16 },
    { name: '128 KiB', size: 128 * kib, reads: some(3000), writes: some(600), width: 16 },
    { name: '1 MiB', size: mib, reads: some(500), writes: some(100), width: 4 },
    { name: '256 MiB', size: some(256) * mib, reads: 1, writes: 1, width: 1 },
  ];
  const reading = sizes.map(({ name, size, reads, writes, width }): Work => {
    const stored: api.Sha256Digest[] = [];
    return {
      title: `ByteStream.Read, ${name}`,
      width,
      responseBytesMin: size,
      *stored() {
        for (let i = 0; i < writes; i++) {
          const blob = buildOutput(size);
          stored.push(digestOf(blob));
          yield writeCall(blob);
        }
      },
      calls: () => many(reads, () => grpcCall(api.byteStreamRead, [api.readMessage(pick(stored))])),
    };
  });
  const writing = sizes.map(({ name, size, writes, width }) => ({
    title: `ByteStream.Write, ${name}`,
    width,
    calls: () => many(writes, () => writeCall(buildOutput(size))),
  }));
  const batches = {
    title: 'BatchUpdateBlobs, 100 × 4 KiB',
    width: 4,
    calls: () => many(some(80), () => batchUpdate(many(100, () => buildOutput(4 * kib)))),
  };
  return [...reading, ...writing, batches];
}

function findMissingWork(some: (count: number) => number): Work {
  const stored: api.Sha256Digest[] = [];
  const absent = many(some(100_000), () => digestOf(buildOutput(16)));
  const asked = () => many(200, (index) => pick(index % 2 === 0 ? stored : absent));
  return {
    title: 'FindMissingBlobs, 200 digests, half of them among a million',
    width: 16,
    isSlowToStore: true,
    *stored() {
      for (let i = 0; i < some(2000); i++) {
        const blobs = many(500, () => buildOutput(32));
        stored.push(...blobs.map(digestOf));
        yield batchUpdate(blobs);
      }
    },
    calls: () => many(some(1500), () => grpcCall(api.findMissingBlobs, [api.findMissingMessage(asked())])),
  };
}

async function store({ stored }: Work, servers: readonly Server[]): Promise<void> {
  const calls = stored?.()[Symbol.iterator]();
  await concurrently(16, calls === undefined ? 0 : 16, async (turn) => {
    for (let call = calls!.next(); !call.done; call = calls!.next()) {
      for (const { connections } of servers) await connections[turn % connections.length]!.call(call.value);
    }
  });
}

function subjectOf(work: Work, { process, connections }: Server, connectionsCount: number): Subject {
  let calls: readonly GrpcCall[] = [];
  return {
    name: work.title,
    server: process,
    async prepare() {
      calls = work.calls();
    },
    async run() {
      const sent = calls;
      calls = [];
      await concurrently(work.width, sent.length, async (index) => {
        const bytes = await connections[index % connectionsCount]!.call(sent[index]!);
        if (bytes < (work.responseBytesMin ?? 0)) throw new Error(`${work.title}: a response has only ${bytes} bytes`);
      });
      return sent.length;
    },
  };
}

/** Cairn's measurement, then bazel-remote's by default and uncompressed. */
interface Row {
  readonly title: string;
  readonly connectionsCount: number;
  readonly measurements: readonly Measurement[];
}

/** `scale` is 1, or less for a quick run. `only` selects the calls whose titles it matches. */
export async function remoteCache(directory: string, scale: number, effort: Effort, only = /./): Promise<string> {
  const cairn = await spawnSecuredCairn(join(directory, 'cairn'), largeCache.flags);
  const peers = [
    await spawnBazelRemote(join(directory, 'bazel-remote'), { storage_mode: 'zstd' }),
    await spawnBazelRemote(join(directory, 'bazel-remote-uncompressed')),
  ].filter((peer) => peer !== undefined);
  const servers: Server[] = [];
  try {
    const add = async (process: ServerProcess, url: string, headers = {}) => {
      const connections = await Promise.all(many(severalConnections, () => GrpcConnection.open(url, headers)));
      servers.push({ process, connections });
    };
    await add(cairn, cairn.url, cairn.headers);
    for (const peer of peers) await add(peer, peer.grpcUrl);
    const some = (count: number) => Math.max(1, Math.round(scale * count));
    const rows: Row[] = [];
    for (const work of [...actionWorks(some), ...transferWorks(some), findMissingWork(some)]) {
      if (!only.test(work.title)) continue;
      const compared = work.isSlowToStore ? servers.slice(0, 2) : servers;
      await store(work, compared);
      for (const connectionsCount of work.width > 1 ? [1, severalConnections] : [1]) {
        const subjects = compared.map((server) => subjectOf(work, server, connectionsCount));
        rows.push({ title: work.title, connectionsCount, measurements: await measure({ subjects }, effort) });
      }
    }
    return report(rows, peers.length > 0);
  } finally {
    for (const { connections } of servers) for (const connection of connections) connection.close();
    await closeAll([cairn, ...peers]);
  }
}

function report(rows: readonly Row[], hasPeer: boolean): string {
  const ratioOf = ({ measurements: [ours, theirs] }: Row) => ours!.median / theirs!.median;
  const line = (row: Row) => {
    const cells = many(3, (index) => row.measurements[index]).map(
      (each) => each && `${formatNumber(each.median)} (${formatNumber(each.microseconds)})`,
    );
    const verdict = hasPeer ? `${ratioOf(row).toFixed(2)} | ${formatBudget(ratioOf(row), 1)}` : ' | ';
    return `| ${row.title} | ${row.connectionsCount} | ${cells.join(' | ')} | ${verdict} |`;
  };
  const mean = () => Math.exp(rows.reduce((sum, row) => sum + Math.log(ratioOf(row)), 0) / rows.length);
  return [
    "## Remote cache: Bazel's calls",
    '',
    `Cairn runs ${largeCache.label}. The ratio compares its rate with that of bazel-remote as it starts by default, so both ` +
      'have zstd on disk. The blobs are pieces of a real executable, named by SHA-256, and travel uncompressed in messages of 16 KiB. ' +
      `The client is this process, with 16 calls in flight; 4 for 1 MiB and batches, and 1 for 256 MiB. ${bazelRemoteDurability}.`,
    '',
    '| calls per second (µs of CPU time each) | connections | Cairn | bazel-remote | bazel-remote, uncompressed | ratio | budget |',
    '|---|---:|---:|---:|---:|---:|---|',
    ...rows.map(line),
    ...(hasPeer
      ? [`| geometric mean | | | | | ${mean().toFixed(2)} | ${formatBudget(mean(), meanRatioMin)} |`]
      : ['', describeMissing('bazel-remote')]),
    '',
  ].join('\n');
}

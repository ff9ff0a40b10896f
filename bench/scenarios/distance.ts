// Single gRPC transfers over a link with latency, against Cairn with accounts and against bazel-remote.

import { join } from 'node:path';
import { buildOutput, writeCall } from '../build-outputs.js';
import { type GrpcCall, GrpcConnection, grpcCall } from '../grpc-load.js';
import { type Effort, measure, type Subject } from '../harness.js';
import { startLatencyProxy } from '../latency-proxy.js';
import { bazelRemoteDurability, overGrpc, spawnBazelRemote } from '../peers/bazel-remote.js';
import * as api from '../peers/remote-execution.js';
import { closeAll, type ServerProcess } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatBudget, formatNumber } from '../report.js';
import { spawnSecuredCairn, withToken } from '../secured-cairn.js';

const mib = 1024 * 1024;
const roundTripMilliseconds = 60;
/** A small window would limit the downloads from both servers alike. */
const receiveWindowBytes = 16 * mib;
/** Two servers that both need one round trip differ by a few percent. */
const level = 0.95;

interface Transfer {
  readonly direction: 'up' | 'down';
  readonly mebibytes: number;
  readonly connection: 'new' | 'used';
  readonly budget: number;
}

/** A download reads the latest upload. */
const transfers = (large: number): Transfer[] => [
  { direction: 'up', mebibytes: large, connection: 'new', budget: 1.5 },
  { direction: 'up', mebibytes: large, connection: 'used', budget: 1.5 },
  { direction: 'down', mebibytes: large, connection: 'used', budget: level },
  ...[0.125, 0.5, 2].map((mebibytes): Transfer => ({ direction: 'up', mebibytes, connection: 'used', budget: level })),
];

async function openLink(server: ServerProcess, headers = {}) {
  const proxy = await startLatencyProxy(server.url, roundTripMilliseconds);
  let connection: GrpcConnection | undefined;
  let stored: api.Sha256Digest;
  let call: GrpcCall;
  const subjectOf = ({ direction, mebibytes, connection: age }: Transfer): Subject => ({
    name: direction,
    server,
    async prepare() {
      if (direction === 'up') {
        const blob = buildOutput(mebibytes * mib);
        [stored, call] = [blob, writeCall(blob)];
      } else call = grpcCall(api.byteStreamRead, [api.readMessage(stored)]);
      if (age === 'used') return;
      connection?.close();
      connection = await GrpcConnection.open(proxy.url, headers, receiveWindowBytes);
    },
    async run() {
      const bytes = await connection!.call(call);
      if (direction === 'down' && bytes < stored.size) throw new Error(`a download has only ${bytes} bytes`);
      return mebibytes;
    },
  });
  return { subjectOf, close: proxy.close };
}

export async function distance(directory: string, mebibytes: number, effort: Effort): Promise<string> {
  const cairn = await spawnSecuredCairn(join(directory, 'cairn'), ['--gateway=bazel']);
  const peer = await spawnBazelRemote(join(directory, 'bazel-remote'), { storage_mode: 'zstd' });
  const links = [await openLink(cairn, cairn.headers), ...(peer ? [await openLink(overGrpc(peer))] : [])];
  const rows: string[] = [];
  try {
    for (const transfer of transfers(mebibytes)) {
      const [ours, theirs] = await measure({ subjects: links.map((link) => link.subjectOf(transfer)) }, effort);
      const rates = [ours, theirs].map((each) => each && formatNumber(each.median)).join(' | ');
      const ratio = theirs && ours!.median / theirs.median;
      const verdict = ratio ? `${ratio.toFixed(2)} | ${formatBudget(ratio, transfer.budget)}` : ' | ';
      rows.push(`| ${transfer.mebibytes} MiB ${transfer.direction} | ${transfer.connection} | ${rates} | ${verdict} |`);
    }
  } finally {
    for (const link of links) await link.close();
    await closeAll(peer ? [cairn, peer] : [cairn]);
  }
  return [
    `## Distance: ByteStream at a round trip of ${roundTripMilliseconds} ms`,
    '',
    `Cairn runs ${withToken}, and bazel-remote as it starts by default. The blobs are pieces of a real executable. The ` +
      `client is this process, with one call in flight. The link has no rate limit, slow start or loss. ${bazelRemoteDurability}.`,
    '',
    '| MiB per second | connection | Cairn | bazel-remote | ratio | budget |',
    '|---|---|---:|---:|---:|---|',
    ...rows,
    ...(peer ? [] : ['', describeMissing('bazel-remote')]),
    '',
  ].join('\n');
}

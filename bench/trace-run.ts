// Runs a part of a trace against a cache, and measures what the server spends on it.

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TracedAction } from './build-trace.js';
import { GrpcConnection } from './grpc-load.js';
import { concurrently } from './harness.js';
import { counterOf, processorSeconds, type ServerProcess } from './processes.js';
import { TraceClient } from './trace-client.js';

const mib = 2 ** 20;
export const [clientsCount, connectionsCount] = [16, 4];

export interface Cache {
  readonly process: ServerProcess;
  readonly directory: string;
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The totals at the end of the previous run, so that background work between two runs counts too. */
  before: { readonly cpuSeconds: number; readonly writtenMib: number; readonly collections: number };
}

export type Figures = Awaited<ReturnType<typeof runTrace>>;

interface Load {
  readonly perSecond?: number | undefined;
  readonly messageBytes?: number | undefined;
}

export async function runTrace(
  cache: Cache,
  actions: readonly TracedAction[],
  { perSecond = Number.POSITIVE_INFINITY, messageBytes }: Load = {},
) {
  const opening = Array.from({ length: connectionsCount }, () => GrpcConnection.open(cache.url, cache.headers));
  const connections = await Promise.all(opening);
  const client = new TraceClient(messageBytes);
  const start = performance.now();
  await concurrently(clientsCount, actions.length, async (index) => {
    const early = start + (1000 * index) / perSecond - performance.now();
    if (early > 0) await sleep(early);
    await client.lookUp(connections[index % connectionsCount]!, actions[index]!);
  });
  const seconds = (performance.now() - start) / 1000;
  for (const connection of connections) connection.close();
  const { before, process } = cache;
  const writtenMib = (await counterOf(process, 'io', 'write_bytes')) / mib;
  const collections = process.fullCollections?.() ?? Number.NaN;
  cache.before = { cpuSeconds: await processorSeconds(process), writtenMib, collections };
  const stores = client.storeMilliseconds.sort((a, b) => a - b);
  return {
    rate: actions.length / seconds,
    hits: Math.round((1000 * client.hits) / client.lookups),
    failures: client.refusals.length + client.lostHits,
    uploadedMib: client.uploadedBytes / mib,
    writtenMib: writtenMib - before.writtenMib,
    cpuSeconds: cache.before.cpuSeconds - before.cpuSeconds,
    p99: stores[Math.floor(0.99 * stores.length)] ?? Number.NaN,
    peakMib: (await counterOf(process, 'status', 'VmHWM')) / 1024,
    collectionsPerGib: (collections - before.collections) / (client.uploadedBytes / 2 ** 30),
    directoryMib: (await allocatedBytes(cache.directory)) / mib,
  };
}

export async function allocatedBytes(directory: string): Promise<number> {
  const paths = await readdir(directory, { recursive: true });
  // The server may remove a file meanwhile.
  const files = await Promise.all(paths.map((path) => stat(join(directory, path)).catch(() => undefined)));
  return files.reduce((sum, file) => sum + 512 * (file?.blocks ?? 0), 0);
}

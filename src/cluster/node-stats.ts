// The statistics that this node reports with each heartbeat.

import { cpus, freemem, totalmem } from 'node:os';
import type { BlobStore } from '../base/store/blob-store.js';
import type { NodeStats } from './heartbeats.js';

export interface NodeStatsDeps {
  readonly store: Pick<BlobStore, 'usage'>;
  freeBytes(): Promise<number>;
  /** The size limit of a cache, which caps the reported capacity. */
  readonly bytesMax: number | undefined;
  /** The number of client connections, over all threads. */
  connections(): Promise<number>;
  readonly streams: { readonly publishedCount: number };
}

/** Each call of the returned function reports the CPU usage since the previous call. */
export function nodeStats(deps: NodeStatsDeps): () => Promise<NodeStats> {
  const { store, freeBytes, bytesMax = Number.POSITIVE_INFINITY, connections, streams } = deps;
  let before = processorTimes();
  return async () => {
    const [usage, free, connectedClients] = await Promise.all([store.usage(), freeBytes(), connections()]);
    const usedBytes = usage.storedBytes ?? usage.bytes;
    const now = processorTimes();
    const [busy, all] = [now.busy - before.busy, now.all - before.all];
    before = now;
    return {
      activeStreams: streams.publishedCount,
      connectedClients,
      cpuUsage: all > 0 ? busy / all : 0,
      memoryUsage: 1 - freemem() / totalmem(),
      capacityBytes: Math.min(usedBytes + free, bytesMax),
      usedBytes,
      blobCount: usage.blobs,
    };
  };
}

function processorTimes(): { readonly busy: number; readonly all: number } {
  const sums = cpus().map(({ times: { user, nice, sys, idle, irq } }) => ({ busy: user + nice + sys + irq, idle }));
  const busy = sums.reduce((sum, each) => sum + each.busy, 0);
  return { busy, all: sums.reduce((sum, each) => sum + each.idle, busy) };
}

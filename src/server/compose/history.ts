// Builds the history of this server's metrics, which the web UI charts.

import { durationBounds } from '../../api/metrics/counters.js';
import { HistoryRecorder } from '../../api/metrics/history-recorder.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import { resultWithin } from '../../base/async/result-within.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { History } from '../../base/history.js';
import { limits } from '../../base/limits.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { idleSecondsBounds } from '../../store/gc/eviction-counts.js';
import { historyFile } from '../open/history-file.js';
import type { Foundation } from './foundation.js';

/** Returns a function that reads the last minutes. */
export async function composeHistory(
  deps: Foundation,
  metrics: Pick<Metrics, 'activity'>,
): Promise<(minutes: number) => Promise<History>> {
  const { config, clock, logger, backend, closers } = deps;
  const usageOf = async (store: BlobStore) => {
    if (backend.isUsageUnknown?.()) return undefined;
    // The health checks report a store that fails.
    return resultWithin(clock, limits.historyWaitMillisecondsMax, store.usage()).catch(() => undefined);
  };
  const recorder = await HistoryRecorder.open({
    clock,
    storage: config.store === undefined ? historyFile(nodeFileSystem, config.data) : undefined,
    activity: () => metrics.activity(),
    usage: () => usageOf(backend.nodeStore),
    onFailed: (err) => logger.warn({ err }, 'the history of the metrics may be incomplete'),
  });
  closers.add(() => recorder.close());
  return async (minutes) => {
    const kind = backendKind(deps);
    const samples = await recorder.read(minutes);
    return {
      nodeId: config.nodeId,
      backend: kind,
      usage: kind === 'replicated' ? await usageOf(backend.blobs) : samples.at(-1)!.usage,
      limitBytes: config.cache?.bytesMax,
      bounds: { latency: durationBounds, evictedIdle: idleSecondsBounds },
      samples,
    };
  };
}

function backendKind({ tier, config, backend }: Foundation): History['backend'] {
  if (tier !== undefined) return 'tier';
  if (config.bucket !== undefined) return 'bucket';
  return backend.replication?.isReplicated ? 'replicated' : 'local';
}

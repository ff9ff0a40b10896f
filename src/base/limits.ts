// All limits, grouped by subject. Every queue, buffer, batch, retry and message must have a limit here. Names end in
// their unit: `BytesMax`, `CountMax`, `MillisecondsMax`. A `{ first, most }` pair is a range for exponential backoff.

import { accountsLimits } from './limits/accounts.js';
import { backupLimits } from './limits/backup.js';
import { blocksLimits } from './limits/blocks.js';
import { bucketLimits } from './limits/bucket.js';
import { callsLimits } from './limits/calls.js';
import { clientLimits } from './limits/client.js';
import { clusterLimits } from './limits/cluster.js';
import { commandLimits } from './limits/command.js';
import { compressionLimits } from './limits/compression.js';
import { connectionsLimits } from './limits/connections.js';
import { deltaLimits } from './limits/delta.js';
import { diskLimits } from './limits/disk.js';
import { filesLimits } from './limits/files.js';
import { gatewayLimits } from './limits/gateway.js';
import { gcLimits } from './limits/gc.js';
import { healthLimits } from './limits/health.js';
import { historyLimits } from './limits/history.js';
import { httpLimits } from './limits/http.js';
import { http2Limits } from './limits/http2.js';
import { lmofLimits } from './limits/lmof.js';
import { memoryLimits } from './limits/memory.js';
import { metadataLimits } from './limits/metadata.js';
import { namespaceLimits } from './limits/namespaces.js';
import { objectStoreLimits } from './limits/object-store.js';
import { raftLimits } from './limits/raft.js';
import { replicationLimits } from './limits/replication.js';
import { rpcLimits } from './limits/rpc.js';
import { savingsLimits } from './limits/savings.js';
import { scrubLimits } from './limits/scrub.js';
import { storeLimits } from './limits/store.js';
import { streamsLimits } from './limits/streams.js';
import { tasksLimits } from './limits/tasks.js';
import { tierLimits } from './limits/tier.js';
import { tracesLimits } from './limits/traces.js';
import { treesLimits } from './limits/trees.js';

const firstHalf = {
  ...accountsLimits,
  ...backupLimits,
  ...blocksLimits,
  ...bucketLimits,
  ...callsLimits,
  ...clientLimits,
  ...clusterLimits,
  ...commandLimits,
  ...compressionLimits,
  ...connectionsLimits,
  ...deltaLimits,
  ...diskLimits,
  ...filesLimits,
  ...gatewayLimits,
  ...healthLimits,
  ...historyLimits,
  ...httpLimits,
  ...http2Limits,
} as const;

const secondHalf = {
  ...lmofLimits,
  ...memoryLimits,
  ...metadataLimits,
  ...namespaceLimits,
  ...objectStoreLimits,
  ...raftLimits,
  ...replicationLimits,
  ...gcLimits,
  ...rpcLimits,
  ...savingsLimits,
  ...scrubLimits,
  ...storeLimits,
  ...streamsLimits,
  ...tasksLimits,
  ...tierLimits,
  ...tracesLimits,
  ...treesLimits,
} as const;

/**
 * One half inherits from the other, because V8 makes an object with more than 1,020 properties a hash table. Each use of a limit
 * would then be a lookup instead of a constant, which costs a small request several percent.
 */
export const limits: typeof firstHalf & typeof secondHalf = Object.setPrototypeOf(secondHalf, firstHalf);

// Collects a server's state from /healthz, /metrics and its APIs. Each request may fail separately: an unauthenticated
// caller gets only /healthz, and some requests block while there is no leader.

import { sleep, systemClock } from '../../base/clock.js';
import { CairnError, errorCodeHeader } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { commandLimits } from '../../base/limits/command.js';
import type { HealthReport } from '../../base/monitoring/health.js';
import { systemRandom } from '../../base/random.js';
import type { ListedTask } from '../../base/tasks/task-status.js';
import { connect } from '../../client/connect.js';
import { HttpCaller } from '../../client/files/http-caller.js';
import { textOf } from '../../client/files/read-body.js';
import { responseError } from '../../client/files/response-error.js';
import type { Caller } from '../../client/services/account-client.js';
import { addressOf } from '../../client/transport/address.js';
import { foreignResponse } from '../../client/transport/connection-failure.js';
import type { Connection } from '../command/connection.js';

/** How long the command waits for the caller's rights before it sends requests that those may not allow. */
const statusCallerMilliseconds = 1000;

export interface ServerState {
  readonly readiness: Readiness;
  readonly health: HealthReport | CairnError;
  /** Undefined while the server starts. */
  readonly version: string | undefined;
  readonly caller: Caller | CairnError;
  readonly stored: Stored | CairnError;
  /** ID of the metadata leader; empty while there is none. */
  readonly leader: string | CairnError;
  /** Undefined while the metadata cannot be read. */
  readonly totals: Totals | CairnError | undefined;
  /** Absent unless they were requested. */
  readonly tasks?: readonly ListedTask[] | CairnError | undefined;
}

const readinessStatuses = ['serving', 'read_only', 'unavailable', 'draining', 'starting'] as const;

/** The body of /healthz. */
export interface Readiness {
  readonly status: (typeof readinessStatuses)[number];
  /** Why it is `read_only` or `unavailable`: the code of a condition. */
  readonly reason?: string;
  /** The peers that the server is waiting for, while it has no leader. */
  readonly waiting_for?: readonly string[];
  /** Set with `reason` if a starting server waits through its own fault. */
  readonly message?: string;
  readonly advice?: string;
}

interface Stored {
  readonly blobs: number;
  readonly bytes: number;
  /** After compression and chunk sharing. */
  readonly stored_bytes: number;
  /** What deleted blobs still take. Absent if that is nothing. */
  readonly dead_bytes?: number | undefined;
  readonly stuck_bytes?: number | undefined;
  /** What the bucket keeps for `--keep-deleted`. Absent if that is nothing. */
  readonly kept_bytes?: number | undefined;
  readonly damaged: number;
  readonly unreadable: number;
  /** Objects present only in the bucket (`forgotten`) or only in the metadata (`missing`). Undefined without a bucket. */
  readonly bucket?: { readonly forgotten: number; readonly missing: number } | undefined;
  /** Undefined unless the server is a tier. The hits and misses are of blob reads since its start. */
  readonly upstream?: {
    readonly connected: boolean;
    readonly read_only: boolean;
    readonly local_hits: number;
    readonly local_misses: number;
    readonly unconfirmed_keys: number;
  };
}

interface Totals {
  readonly files: number;
  readonly freeBytes: number;
  readonly nodes: number;
}

/** Throws if the server is unreachable or is not Cairn. A single request that times out is recorded as `canceled`. */
export async function readServerState(
  { url, options }: Connection,
  signal: AbortSignal,
  withTasks: boolean,
): Promise<ServerState> {
  const timeouts = {
    connectTimeoutMilliseconds: clientLimits.clientConnectMilliseconds,
    timeoutMilliseconds: commandLimits.statusMillisecondsMax,
    retryCount: 0,
    retryIntervalMilliseconds: 0,
  };
  const http = new HttpCaller(
    { ...options, ...timeouts, addresses: [url], maxConnections: clientLimits.fileConnectionsCount },
    systemClock,
    systemRandom,
  );
  const rpc = connect(url, { ...options, ...timeouts });
  const waiting = new AbortController();
  const stopWaiting = () => waiting.abort();
  signal.addEventListener('abort', stopWaiting);
  const get = (path: string) => ({ method: 'GET', path, isIdempotent: true, signal: waiting.signal }) as const;
  const text = async (path: string) => textOf((await http.call(get(path))).body);
  const data = <T>(path: string) => http.data<T>(get(path));
  try {
    const healthResponse = await http.call({ ...get('/healthz'), takesAnyStatus: true });
    const body = await textOf(healthResponse.body);
    if (healthResponse.headers[errorCodeHeader] === 'permission_denied')
      throw responseError(healthResponse.status, body, healthResponse.address, (name) => healthResponse.headers[name]);
    const readiness = parseReadiness(body);
    if (readiness === undefined) throw notCairn(healthResponse.status, url, healthResponse.headers.location);
    if (readiness.status === 'starting') {
      const none = new CairnError('unavailable', 'the server is starting');
      const tasks = withTasks ? none : undefined;
      return {
        readiness,
        health: none,
        version: undefined,
        caller: none,
        stored: none,
        leader: none,
        totals: none,
        tasks,
      };
    }
    // Without its metadata a server blocks some requests for a long time, so use a deadline.
    const isReady = readiness.status === 'serving';
    systemClock.after(
      isReady ? commandLimits.statusMillisecondsMax : commandLimits.unreadyStatusMillisecondsMax,
      stopWaiting,
    );
    const self = orError(rpc.accounts().then((accounts) => accounts.self(waiting.signal)));
    const early = isReady
      ? await Promise.race([self, sleep(systemClock, statusCallerMilliseconds, waiting.signal)])
      : undefined;
    // The audit log would record each refused request.
    const refused =
      early && isScoped({ caller: early }) && new CairnError('permission_denied', 'it needs the reader role');
    const [version, health, caller, stored, leader, tasks] = await Promise.all([
      text('/api/v1/openapi.json').then((document) => (JSON.parse(document) as OpenApi).info.version),
      refused || orError(data<HealthReport>('/api/v1/health')),
      self,
      orError(text('/metrics').then(parseStored)),
      refused || orError(data<RaftStatus>('/api/v1/raft/status').then(({ leader_id }) => leader_id)),
      withTasks ? refused || orError(data<TaskList>('/api/v1/tasks').then((list) => list.tasks)) : undefined,
    ]);
    const hasLeader = typeof leader === 'string' && leader !== '';
    const totals = hasLeader ? await orError(data<ClusterStatus>('/api/v1/cluster/status').then(totalsOf)) : undefined;
    return { readiness, health, version, caller, stored, leader, totals, tasks };
  } finally {
    stopWaiting();
    http.close();
    rpc.close();
  }
}

interface OpenApi {
  readonly info: { readonly version: string };
}
interface TaskList {
  readonly tasks: readonly ListedTask[];
}
interface RaftStatus {
  readonly leader_id: string;
}
interface ClusterStatus {
  readonly file_count: number;
  readonly available_capacity: number;
  readonly master_count: number;
  readonly datanode_count: number;
}

function totalsOf(cluster: ClusterStatus): Totals {
  const nodes = Math.max(cluster.master_count, cluster.datanode_count);
  return { files: cluster.file_count, freeBytes: cluster.available_capacity, nodes };
}

/** Undefined if the response is from another program, which may have its own /healthz. */
function parseReadiness(body: string): Readiness | undefined {
  try {
    const health = JSON.parse(body) as Partial<Readiness> | null;
    const status = readinessStatuses.find((each) => each === health?.status);
    return status && { ...health, status };
  } catch {
    return undefined;
  }
}

function notCairn(httpStatus: number, url: string, location: string | undefined): CairnError {
  const address = addressOf(url);
  const message =
    httpStatus >= 500 || location !== undefined
      ? foreignResponse(httpStatus, address, location)
      : `${address.host} responded, but is not a Cairn HTTP endpoint: check the address, and that the port serves HTTP`;
  return new CairnError('unavailable', message);
}

function parseStored(metrics: string): Stored {
  const textOf = (name: string) => new RegExp(`^${name} (\\S+)$`, 'm').exec(metrics)?.[1];
  const numberOf = (name: string) => Number(textOf(name) ?? 0);
  const forgotten = textOf('cairn_bucket_forgotten_objects');
  const missing = numberOf('cairn_bucket_missing_objects');
  const connected = textOf('cairn_upstream_connected');
  const readsOf = (outcome: string) => numberOf(`cairn_tier_reads_total\\{outcome="${outcome}"\\}`);
  return {
    blobs: numberOf('cairn_store_blobs'),
    bytes: numberOf('cairn_store_bytes'),
    stored_bytes: Number(textOf('cairn_store_stored_bytes') ?? numberOf('cairn_store_bytes')),
    dead_bytes: Number(textOf('cairn_store_dead_bytes')) || undefined,
    stuck_bytes: Number(textOf('cairn_store_stuck_bytes')) || undefined,
    kept_bytes: Number(textOf('cairn_store_kept_bytes')) || undefined,
    damaged: numberOf('cairn_store_damaged_blobs'),
    unreadable: numberOf('cairn_store_unreadable_blobs'),
    ...(connected !== undefined && {
      upstream: {
        connected: connected === '1',
        read_only: textOf('cairn_upstream_writable') === '0',
        local_hits: readsOf('hit'),
        local_misses: readsOf('miss'),
        unconfirmed_keys: numberOf('cairn_tier_unconfirmed_keys'),
      },
    }),
    ...(forgotten !== undefined && { bucket: { forgotten: Number(forgotten), missing } }),
  };
}

async function orError<T>(result: Promise<T>): Promise<T | CairnError> {
  try {
    return await result;
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}

/** Whether the caller has grants, and cannot read the state of the whole store. */
export function isScoped({ caller }: Pick<ServerState, 'caller'>): boolean {
  return !(caller instanceof CairnError) && caller.grants !== undefined && !caller.operations.includes('read');
}

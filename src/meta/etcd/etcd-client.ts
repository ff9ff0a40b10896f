// Calls an etcd cluster through one member at a time, and fails over to the next. Reads, and writes that were never
// sent, are retried. A write that may have taken effect is not: it fails with `unavailable`. Connections are pinged,
// since a silently dead peer would hang calls forever.
//
// https endpoints are verified against Node's CA store, which NODE_EXTRA_CA_CERTS extends. etcd's user authentication
// is not supported: such a cluster refuses with `invalid_argument` or `permission_denied`.

import { setMaxListeners } from 'node:events';
import { type CallOptions, type Client, Code, ConnectError, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import { failedToConnect } from '../../base/failed-to-connect.js';
import { limits } from '../../base/limits.js';
import { Cluster, KV, Maintenance, Watch } from '../../gen/etcd/etcdserverpb_pb.js';

export interface EtcdConnection {
  readonly url: string;
  /** `kv` accepts responses up to `etcdResponseBytesMax`; `pages` only up to `etcdPageBytesMax`. */
  readonly kv: Client<typeof KV>;
  readonly pages: Client<typeof KV>;
  readonly watch: Client<typeof Watch>;
  readonly cluster: Client<typeof Cluster>;
  readonly maintenance: Client<typeof Maintenance>;
  close(): void;
}

type Call<T> = (connection: EtcdConnection, options: CallOptions) => Promise<T>;

export class EtcdClient {
  readonly #endpoints: readonly string[];
  readonly #clock: Clock;
  readonly #connections = new Map<string, EtcdConnection>();
  readonly #closing = new AbortController();
  #current = 0;

  /** Throws `invalid_argument` for an endpoint that is not an http or https URL. */
  constructor(endpoints: readonly string[], clock: Clock) {
    if (endpoints.length === 0) throw new CairnError('invalid_argument', 'etcd needs an endpoint');
    this.#endpoints = endpoints.map(checkEndpoint);
    this.#clock = clock;
    // Every call adds a listener to this signal.
    setMaxListeners(0, this.#closing.signal);
  }

  /** Aborted when the client is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** The connection to the current member. */
  get connection(): EtcdConnection {
    return this.connectionTo(this.#endpoints[this.#current % this.#endpoints.length]!);
  }

  connectionTo(url: string): EtcdConnection {
    this.refuseWhenClosed();
    const connection = this.#connections.get(url) ?? connect(url);
    this.#connections.set(url, connection);
    return connection;
  }

  /** Fails over to the next member, unless another call already has. */
  failOver(connection: EtcdConnection): void {
    if (!this.closing.aborted && connection === this.connection) this.#current += 1;
  }

  /** For reads and other idempotent calls. */
  read<T>(call: Call<T>): Promise<T> {
    return this.#attempt(call, ({ code }) => code === 'unavailable' || code === 'timeout');
  }

  write<T>(call: Call<T>): Promise<T> {
    return this.#attempt(call, (error) => failedToConnect(error));
  }

  /** Calls back after the timeout of one attempt, for streams, which have none. Returns a cancel function. */
  afterAttemptTimeout(callback: () => void): () => void {
    return this.#clock.after(limits.etcdAttemptMillisecondsMax, callback);
  }

  /** Waits before the next attempt, after this many failures. */
  pause(failures: number): Promise<void> {
    return sleep(this.#clock, backoff(failures, limits.kvRetryMilliseconds));
  }

  refuseWhenClosed(): void {
    if (this.closing.aborted) throw new CairnError('unavailable', 'the metadata store is closed');
  }

  close(): void {
    this.#closing.abort();
    for (const connection of this.#connections.values()) connection.close();
  }

  async #attempt<T>(call: Call<T>, mayRepeat: (error: CairnError) => boolean): Promise<T> {
    const deadline = this.#clock.monotonic() + limits.etcdCallMillisecondsMax;
    for (let failures = 0; ; failures++) {
      const { connection } = this;
      try {
        return await call(connection, { timeoutMs: limits.etcdAttemptMillisecondsMax, signal: this.closing });
      } catch (error) {
        this.refuseWhenClosed();
        const failure = etcdError(error);
        if (failure.code === 'unavailable' || failure.code === 'timeout') this.failOver(connection);
        if (!mayRepeat(failure) || this.#clock.monotonic() >= deadline) throw failure;
      }
      await this.pause(failures);
    }
  }
}

function connect(url: string): EtcdConnection {
  const sessionManager = new Http2SessionManager(url, {
    pingIntervalMs: limits.clientPingIntervalMilliseconds,
    pingTimeoutMs: limits.etcdPingMillisecondsMax,
  });
  const transport = (readMaxBytes: number) => createGrpcTransport({ baseUrl: url, sessionManager, readMaxBytes });
  const any = transport(limits.etcdResponseBytesMax);
  return {
    url,
    kv: createClient(KV, any),
    pages: createClient(KV, transport(limits.etcdPageBytesMax)),
    watch: createClient(Watch, any),
    cluster: createClient(Cluster, any),
    maintenance: createClient(Maintenance, any),
    close: () => sessionManager.abort(),
  };
}

function checkEndpoint(url: string): string {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed === undefined || (parsed.protocol !== 'http:' && parsed.protocol !== 'https:')) {
    throw new CairnError('invalid_argument', `invalid etcd endpoint ${JSON.stringify(url)}: expected http://HOST:PORT`);
  }
  return parsed.origin;
}

const codeOf: Readonly<Record<Code, ErrorCode>> = {
  // Node's HTTP/2 reports a broken connection as canceled. Callers first check whether they canceled it themselves.
  [Code.Canceled]: 'unavailable',
  [Code.Unknown]: 'unavailable',
  [Code.InvalidArgument]: 'invalid_argument',
  [Code.DeadlineExceeded]: 'timeout',
  [Code.NotFound]: 'not_found',
  [Code.AlreadyExists]: 'already_exists',
  [Code.PermissionDenied]: 'permission_denied',
  [Code.ResourceExhausted]: 'overloaded',
  [Code.FailedPrecondition]: 'failed_precondition',
  [Code.Aborted]: 'unavailable',
  // The revision is compacted or in the future.
  [Code.OutOfRange]: 'out_of_range',
  [Code.Unimplemented]: 'unimplemented',
  [Code.Internal]: 'unavailable',
  // There is no leader, the leader was lost, or the request timed out within the cluster.
  [Code.Unavailable]: 'unavailable',
  [Code.DataLoss]: 'corrupt',
  [Code.Unauthenticated]: 'unauthenticated',
};

/** Error codes by message, where etcd's status code is too coarse. */
const codeByMessage: readonly (readonly [RegExp, ErrorCode])[] = [
  [/database space exceeded/, 'no_space'],
  [/request is too large/, 'too_large'],
  [/larger than configured readMaxBytes/, 'too_large'],
];

export function etcdError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const { code, rawMessage } = ConnectError.from(error);
  const byWords = codeByMessage.find(([words]) => words.test(rawMessage));
  const subject = /no leader|leader changed/.test(rawMessage) ? ({ kind: 'leader', id: '' } as const) : undefined;
  return new CairnError(byWords?.[1] ?? codeOf[code], `etcd: ${rawMessage}`, { cause: error, subject });
}

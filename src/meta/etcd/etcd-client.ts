// Calls an etcd cluster through one member at a time, and fails over to the next. Reads, and writes that were never
// sent, are retried. A write that may have taken effect is not: it fails with `unavailable`. Connections are pinged,
// since a silently dead peer would hang calls forever.
//
// With a user, calls carry a token, which the client replaces when etcd rejects it. A rejected write has had no effect.

import type { SecureContext } from 'node:tls';
import { type CallOptions, type Client, Code, ConnectError, createClient, type Interceptor } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { backoff } from '../../base/async/backoff.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { EngineObserver, EngineRequest } from '../../base/monitoring/engine-request.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import { mib } from '../../base/units.js';
import { Auth, Cluster, KV, Maintenance, Watch } from '../../gen/etcd/etcdserverpb_pb.js';

/** Tokens that one call tries. Each change to etcd's users or roles may invalidate a token. */
const etcdLoginsCountMax = 3;
/** Ping timeout for etcd. The ping interval is the usual one, since etcd rejects more than one ping in 5 s. */
const etcdPingMillisecondsMax = 4000;
/** Timeout of one etcd request (etcd itself gives up after 7 s), and of a call including its retries. */
const etcdAttemptMillisecondsMax = 8000;
const etcdCallMillisecondsMax = 20_000;
/** Largest page accepted from etcd, which has no limit. Covers `kvPageBytesMax`; larger pages are split. */
const etcdPageBytesMax = 4 * mib;
/** Largest transaction response from etcd: a full page for every range that it may contain. */
const etcdResponseBytesMax = 320 * mib;

export interface EtcdConnection {
  readonly url: string;
  /** `kv` accepts responses up to `etcdResponseBytesMax`; `pages` only up to `etcdPageBytesMax`. */
  readonly kv: Client<typeof KV>;
  readonly pages: Client<typeof KV>;
  readonly watch: Client<typeof Watch>;
  readonly cluster: Client<typeof Cluster>;
  readonly maintenance: Client<typeof Maintenance>;
  readonly auth: Client<typeof Auth>;
  close(): void;
}

export interface EtcdAccess extends EngineObserver {
  /** The CA and the client certificate for https endpoints. Default: Node's CAs, and no certificate. */
  readonly secureContext?: SecureContext | undefined;
  /** The password is read for each login, so that it can be rotated. */
  readonly user?: { readonly name: string; readPassword(): string } | undefined;
}

/** The headers that authenticate a call. */
export type EtcdLogin = Readonly<Record<string, string>>;

type Call<T> = (connection: EtcdConnection, options: CallOptions) => Promise<T>;

export class EtcdClient {
  readonly #endpoints: readonly string[];
  readonly #clock: Clock;
  readonly #connections = new Map<string, EtcdConnection>();
  readonly #closing = new AbortController();
  readonly #access: EtcdAccess;
  #current = 0;
  #login: EtcdLogin | undefined;
  readonly #loggingIn = new SingleFlight<EtcdLogin>();

  /** Throws `invalid_argument` for an endpoint that is not an http or https URL. */
  constructor(endpoints: readonly string[], clock: Clock, access: EtcdAccess = {}) {
    if (endpoints.length === 0) throw new CairnError('invalid_argument', 'etcd needs an endpoint');
    this.#endpoints = endpoints.map(checkEndpoint);
    this.#clock = clock;
    this.#access = access;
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
    return this.#connections.getOrInsertComputed(url, () => connect(url, this.#access, this.#clock));
  }

  /** Fails over to the next member, unless another call already has. */
  failOver(connection: EtcdConnection): void {
    if (!this.closing.aborted && connection === this.connection) this.#current += 1;
  }

  /** For reads and other idempotent calls. */
  read<T>(call: Call<T>): Promise<T> {
    return this.#call(call, isUnreachable);
  }

  write<T>(call: Call<T>): Promise<T> {
    return this.#call(call, (error) => failedToConnect(error));
  }

  /** Concurrent callers share one login. Fails with `unavailable` if etcd rejects the password. */
  async login(): Promise<EtcdLogin> {
    if (this.#login !== undefined) return this.#login;
    this.#login = await this.#loggingIn.run('', () => this.#authenticate());
    return this.#login;
  }

  /** Discards the login if the failure shows that it may be outdated, and returns whether that is so. */
  discardIfRejected(login: EtcdLogin | undefined, { message }: CairnError): boolean {
    if (this.#access.user === undefined || !outdatedLogin.test(message)) return false;
    if (this.#login === login) this.#login = undefined;
    return true;
  }

  /** Calls back after the timeout of one attempt, for streams, which have none. Returns a cancel function. */
  afterAttemptTimeout(callback: () => void): () => void {
    return this.#clock.after(etcdAttemptMillisecondsMax, callback);
  }

  /** Waits before the next attempt, after this many failures. */
  pause(failures: number): Promise<void> {
    return sleep(this.#clock, backoff(failures, metadataLimits.kvRetryMilliseconds));
  }

  refuseWhenClosed(): void {
    if (this.closing.aborted) throw new CairnError('unavailable', 'the metadata store is closed');
  }

  close(): void {
    this.#closing.abort();
    for (const connection of this.#connections.values()) connection.close();
  }

  async #authenticate(): Promise<EtcdLogin> {
    const { user } = this.#access;
    if (user === undefined) return {};
    try {
      const request = { name: user.name, password: user.readPassword() };
      const { token } = await this.#attempt((etcd, call) => etcd.auth.authenticate(request, call), isUnreachable, {});
      return { token };
    } catch (cause) {
      const { message, subject } = etcdError(cause);
      if (message.includes('authentication is not enabled')) return {};
      // Not `unauthenticated`, which a client of this server would attribute to its own credentials.
      throw new CairnError('unavailable', `cannot log in to etcd as ${user.name}: ${message}`, { cause, subject });
    }
  }

  async #call<T>(call: Call<T>, mayRepeat: (error: CairnError) => boolean): Promise<T> {
    for (let logins = 1; ; logins++) {
      const login = this.#login ?? (await this.login());
      try {
        return await this.#attempt(call, mayRepeat, login);
      } catch (error) {
        if (!this.discardIfRejected(login, etcdError(error)) || logins === etcdLoginsCountMax) throw error;
      }
    }
  }

  async #attempt<T>(call: Call<T>, mayRepeat: (error: CairnError) => boolean, headers: EtcdLogin): Promise<T> {
    const deadline = this.#clock.monotonic() + etcdCallMillisecondsMax;
    for (let failures = 0; ; failures++) {
      const { connection } = this;
      try {
        return await call(connection, { timeoutMs: etcdAttemptMillisecondsMax, signal: this.closing, headers });
      } catch (error) {
        this.refuseWhenClosed();
        const failure = etcdError(error);
        if (isUnreachable(failure)) this.failOver(connection);
        if (!mayRepeat(failure) || this.#clock.monotonic() >= deadline) throw failure;
      }
      await this.pause(failures);
    }
  }
}

/** Some versions of etcd report the expired token of a watch as a missing permission. */
const outdatedLogin =
  /invalid auth token|revision (of auth store|in header) is old|user name is empty|watch: .*permission denied/;

function isUnreachable({ code }: CairnError): boolean {
  return code === 'unavailable' || code === 'timeout';
}

/** An interceptor sees only decoded messages, so it counts no bytes. */
function observing(onRequest: (request: EngineRequest) => void, clock: Clock): Interceptor {
  return (next) => async (request) => {
    const startedAt = clock.monotonic();
    let outcome: EngineRequest['outcome'] = 'error';
    try {
      const response = await next(request);
      outcome = 'ok';
      return response;
    } finally {
      const milliseconds = clock.monotonic() - startedAt;
      onRequest({ engine: 'database', operation: request.method.name, outcome, milliseconds, bytesIn: 0, bytesOut: 0 });
    }
  };
}

function connect(url: string, { secureContext, onEngineRequest }: EtcdAccess, clock: Clock): EtcdConnection {
  const interceptors = onEngineRequest ? [observing(onEngineRequest, clock)] : [];
  const sessionManager = new Http2SessionManager(
    url,
    { pingIntervalMs: clientLimits.clientPingIntervalMilliseconds, pingTimeoutMs: etcdPingMillisecondsMax },
    secureContext && { secureContext },
  );
  const transport = (readMaxBytes: number) =>
    createGrpcTransport({ baseUrl: url, sessionManager, readMaxBytes, interceptors });
  const any = transport(etcdResponseBytesMax);
  return {
    url,
    kv: createClient(KV, any),
    pages: createClient(KV, transport(etcdPageBytesMax)),
    watch: createClient(Watch, any),
    cluster: createClient(Cluster, any),
    maintenance: createClient(Maintenance, any),
    auth: createClient(Auth, any),
    close: () => sessionManager.abort(),
  };
}

function checkEndpoint(url: string): string {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed === undefined || (parsed.protocol !== 'http:' && parsed.protocol !== 'https:')) {
    const withoutLogin = JSON.stringify(url.replace(/.*@/s, '…@'));
    throw new CairnError('invalid_argument', `invalid etcd endpoint ${withoutLogin}: expected http://HOST:PORT`);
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
  [/revision in header is old/, 'unauthenticated'],
];

/** Explanations for messages that name no remedy. */
const adviceByMessage: readonly (readonly [RegExp, string])[] = [
  [/user name is empty/, 'a login is required: pass --etcd-user and --etcd-password-file'],
  [
    /alert (bad certificate|certificate required|unknown ca)/,
    'a client certificate is required: check --etcd-cert and --etcd-key',
  ],
  [/unable to verify|self.signed certificate|local issuer/, 'its certificate is not trusted: check --etcd-ca'],
];

export function etcdError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const { code, rawMessage } = ConnectError.from(error);
  const byWords = codeByMessage.find(([words]) => words.test(rawMessage));
  const subject = /no leader|leader changed/.test(rawMessage) ? ({ kind: 'leader', id: '' } as const) : undefined;
  const [words, advice] = adviceByMessage.find(([words]) => words.test(rawMessage)) ?? [];
  const message = words === undefined ? rawMessage : `${advice} (${words.exec(rawMessage)![0]})`;
  return new CairnError(byWords?.[1] ?? codeOf[code], `etcd: ${message}`, { cause: error, subject });
}

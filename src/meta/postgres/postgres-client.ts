// Calls the engine's stored functions on whichever host is the primary. All of them are idempotent, so the client retries
// after any lost connection. Each request names the newest commit that this client has seen. Once the database turns out to
// lack it, every call fails, because all that the server derived from the metadata is void.

import { backoff } from '../../base/async/backoff.js';
import { Listeners } from '../../base/async/listeners.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { EngineObserver } from '../../base/monitoring/engine-request.js';
import { PostgresHost } from './postgres-host.js';
import type { Functions, State } from './postgres-messages.js';
import { ensureSchema, raised, schemaFormat } from './postgres-schema.js';
import type { PostgresSettings } from './postgres-settings.js';

/** The time after which a call makes no further attempt. */
const postgresCallMillisecondsMax = 20_000;

type Request<Name extends keyof Functions> = Parameters<Functions[Name]>[0];
type Response<Name extends keyof Functions> = { readonly state: State; readonly result: ReturnType<Functions[Name]> };

interface PostgresClientDeps extends EngineObserver {
  readonly schema: string;
  readonly clock: Clock;
}

export class PostgresClient {
  /** Emits when `state` has changed. */
  readonly onState = new Listeners();
  readonly #closing = new AbortController();
  readonly #rolledBack = Promise.withResolvers<CairnError>();
  /** The host that has responded last comes first. */
  #hosts: readonly PostgresHost[];
  #state: State | undefined;
  #rollback: CairnError | undefined;

  private constructor(
    settings: readonly PostgresSettings[],
    private readonly deps: PostgresClientDeps,
  ) {
    this.#hosts = settings.map((each) => new PostgresHost(each));
  }

  /** Creates the schema if it is missing. Retries only errors that a database gives while it is starting. */
  static async open(settings: readonly PostgresSettings[], deps: PostgresClientDeps): Promise<PostgresClient> {
    const { schema } = deps;
    if (!/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) {
      const message = 'a PostgreSQL schema has 1 to 63 lowercase letters, digits and underscores, and no digit first';
      throw new CairnError('invalid_argument', message);
    }
    const client = new PostgresClient(settings, deps);
    try {
      await client.#retry(() => client.#query(ensureSchema(schema)), isStarting);
      await client.#retry(() => client.attempt('read_pages', { spans: [] }), isStarting);
      return client;
    } catch (error) {
      await client.close();
      throw error;
    }
  }

  get address(): string {
    return this.#hosts[0]!.address;
  }

  /** The newest state that a response has shown. */
  get state(): State {
    return this.#state!;
  }

  /** Set once the database has lost commits. */
  get rollback(): CairnError | undefined {
    return this.#rollback;
  }

  /** Resolves with `rollback`. */
  get rolledBack(): Promise<CairnError> {
    return this.#rolledBack.promise;
  }

  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  refuseWhenClosed(): void {
    if (this.closing.aborted) throw new CairnError('unavailable', 'the metadata store is closed');
  }

  /** Retries while the database is unavailable. `since` is when the caller began to wait, on the monotonic clock. */
  call<Name extends keyof Functions>(name: Name, request: Request<Name>, since?: number): Promise<Response<Name>> {
    const mayRepeat = (error: CairnError) => error.code === 'unavailable' && this.#rollback === undefined;
    return this.#retry(() => this.attempt(name, request), mayRepeat, since);
  }

  async attempt<Name extends keyof Functions>(name: Name, request: Request<Name>): Promise<Response<Name>> {
    this.refuseWhenClosed();
    if (this.#rollback !== undefined) throw this.#rollback;
    try {
      const response = await this.#invoke(name, request, this.#state);
      this.#observe(response.state);
      return response;
    } catch (error) {
      if (isRollback(error as CairnError)) {
        this.#rollback ??= error as CairnError;
        this.#rolledBack.resolve(this.#rollback);
      }
      throw error;
    }
  }

  /** Whether the database confirms that it has the commit of this state. Works after a rollback too. */
  hasCommit(state: State): Promise<boolean> {
    return this.#retry(
      () => this.#invoke('read_pages', { spans: [] }, state),
      (error) => !isRollback(error),
    ).then(
      () => true,
      () => false,
    );
  }

  /** Interrupts the calls in flight. */
  async close(): Promise<void> {
    if (this.closing.aborted) return;
    this.#closing.abort();
    await Promise.all(this.#hosts.map((host) => host.close()));
  }

  async #invoke<Name extends keyof Functions>(
    name: Name,
    request: Request<Name>,
    seen: State | undefined,
  ): Promise<Response<Name>> {
    const { schema, clock, onEngineRequest } = this.deps;
    const [startedAt, body] = [clock.monotonic(), JSON.stringify(request)];
    let response = '';
    try {
      const row = await this.#query(`select "${schema}".${name}($1, $2)::text as response`, [
        JSON.stringify(seen ?? {}),
        body,
      ]);
      ({ response } = row as { response: string });
      return JSON.parse(response);
    } finally {
      onEngineRequest?.({
        engine: 'database',
        operation: name,
        outcome: response === '' ? 'error' : 'ok',
        milliseconds: clock.monotonic() - startedAt,
        bytesIn: response.length,
        bytesOut: body.length,
      });
    }
  }

  #observe(state: State): void {
    if (state.format !== schemaFormat) {
      const message = `the PostgreSQL schema ${this.deps.schema} has format ${state.format}, which needs a later version of Cairn`;
      throw new CairnError('failed_precondition', message);
    }
    // Responses on different connections may arrive in any order.
    const known = this.#state;
    if (known && state.commit_number <= known.commit_number && state.compacted <= known.compacted) return;
    this.#state = state;
    this.onState.emit();
  }

  /** Tries the hosts in turn, until one responds as the primary. */
  async #query(text: string, values?: string[]): Promise<unknown> {
    const failures: CairnError[] = [];
    for (const host of this.#hosts) {
      try {
        const row = await host.query(text, values);
        if (failures.length > 0) this.#prefer(host);
        return row;
      } catch (error) {
        this.refuseWhenClosed();
        const isAboutHost = ['unavailable', 'failed_precondition'].includes(errorCode(error));
        if (!isAboutHost && failures.length === 0) throw error;
        failures.push(error as CairnError);
        // A host that has failed may still have committed, so no later error is final. The retry begins with this host.
        if (!isAboutHost) this.#prefer(host);
      }
    }
    throw failures.find(isRollback) ?? combined(failures);
  }

  #prefer(host: PostgresHost): void {
    this.#hosts = [host, ...this.#hosts.filter((other) => other !== host)];
  }

  async #retry<T>(
    attempt: () => Promise<T>,
    mayRepeat: (error: CairnError) => boolean,
    since = this.deps.clock.monotonic(),
  ): Promise<T> {
    let failure = new CairnError('unavailable', `PostgreSQL at ${this.address} is not responding to earlier requests`);
    for (let failures = 0; !this.#isOverdue(since); failures++) {
      this.refuseWhenClosed();
      try {
        return await attempt();
      } catch (error) {
        // An earlier attempt may have committed, so the error must stay `unavailable`.
        if (failures > 0 && errorCode(error) === 'no_space') break;
        failure = error as CairnError;
        if (!mayRepeat(failure)) break;
      }
      await sleep(this.deps.clock, backoff(failures, metadataLimits.kvRetryMilliseconds), this.closing);
    }
    throw failure;
  }

  #isOverdue(since: number): boolean {
    return this.deps.clock.monotonic() - since >= postgresCallMillisecondsMax;
  }
}

const isRollback = ({ cause }: CairnError) => cause === raised.rolledBack;

/** One error with the messages of all hosts. */
function combined(failures: readonly CairnError[]): CairnError {
  const { code, cause, publicMessage } = failures.find(isStarting) ?? failures[0]!;
  return new CairnError(code, failures.map(({ message }) => message).join('; '), { cause, publicMessage });
}

/** A network error, a server that is starting or has no free connection, or a concurrent creation of the schema. */
function isStarting({ cause, message }: CairnError): boolean {
  return /^(ECONN|EAI_AGAIN|EPIPE|57P|53300|23505|42P0[67])/.test(`${cause}`) || /terminated|timeout/.test(message);
}

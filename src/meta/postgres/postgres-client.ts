// Calls the engine's stored functions over a pool of connections. All of them are idempotent, so the client retries after
// any lost connection. Each request names the newest commit that this client has seen. Once the database turns out to
// lack it, every call fails until the process restarts, because all that the server derived from the metadata is void.

import { setMaxListeners } from 'node:events';
import { Socket } from 'node:net';
import { DatabaseError, Pool } from 'pg';
import { backoff } from '../../base/async/backoff.js';
import { Listeners } from '../../base/async/listeners.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Functions, State } from './postgres-messages.js';
import { ensureSchema, raised, schemaFormat } from './postgres-schema.js';
import type { PostgresSettings } from './postgres-settings.js';

type Request<Name extends keyof Functions> = Parameters<Functions[Name]>[0];
type Response<Name extends keyof Functions> = { readonly state: State; readonly result: ReturnType<Functions[Name]> };

export class PostgresClient {
  /** Emits when `state` has changed. */
  readonly onState = new Listeners();
  readonly #closing = new AbortController();
  readonly #sockets = new Set<Socket>();
  readonly #pool: Pool;
  #state: State | undefined;
  #rollback: CairnError | undefined;
  /** When a query first failed after the last one that succeeded, on the monotonic clock. */
  #failingSince: number | undefined;

  private constructor(
    private readonly settings: PostgresSettings,
    private readonly schema: string,
    private readonly clock: Clock,
  ) {
    this.#pool = new Pool({
      ...settings.client,
      max: limits.postgresConnectionsCountMax,
      query_timeout: limits.postgresAttemptMillisecondsMax,
      stream: () => this.#newSocket(),
    });
    // The pool discards an idle connection that fails, and opens another when it needs one.
    this.#pool.on('error', () => {});
    setMaxListeners(0, this.closing);
  }

  /** Creates the schema if it is missing. Retries only errors that a database gives while it is starting. */
  static async open(settings: PostgresSettings, schema: string, clock: Clock): Promise<PostgresClient> {
    if (!/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) {
      const message = 'a PostgreSQL schema has 1 to 63 lowercase letters, digits and underscores, and no digit first';
      throw new CairnError('invalid_argument', message);
    }
    const client = new PostgresClient(settings, schema, clock);
    try {
      await client.#retry(() => client.#query(ensureSchema(schema)), isStarting);
      await client.#retry(() => client.attempt('read_pages', { spans: [] }), isStarting);
      return client;
    } catch (error) {
      await client.close();
      if (!settings.isTlsOptional || !/does not support SSL/.test((error as Error).message)) throw error;
      return PostgresClient.open({ client: { ...settings.client, ssl: false }, isTlsOptional: false }, schema, clock);
    }
  }

  get address(): string {
    const { host, port } = this.settings.client;
    return `${host.includes(':') ? `[${host}]` : host}:${port}`;
  }

  /** The newest state that a response has shown. */
  get state(): State {
    return this.#state!;
  }

  /** Set once the database has lost commits. */
  get rollback(): CairnError | undefined {
    return this.#rollback;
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
    const values = [JSON.stringify(this.#state ?? {}), JSON.stringify(request)];
    const [row] = await this.#query(`select "${this.schema}".${name}($1, $2) as response`, values);
    const { response } = row as { response: Response<Name> };
    this.#observe(response.state);
    return response;
  }

  /** Interrupts the calls in flight. */
  async close(): Promise<void> {
    if (this.closing.aborted) return;
    this.#closing.abort();
    const ended = this.#pool.end();
    // A database that hangs would never close its side.
    for (const socket of this.#sockets) socket.destroy();
    await ended;
  }

  #newSocket(): Socket {
    const socket = new Socket();
    this.#sockets.add(socket);
    return socket.once('close', () => this.#sockets.delete(socket));
  }

  #observe(state: State): void {
    if (state.format !== schemaFormat) {
      const message = `the PostgreSQL schema ${this.schema} has format ${state.format}, which needs a later version of Cairn`;
      throw new CairnError('failed_precondition', message);
    }
    // Responses on different connections may arrive in any order.
    const known = this.#state;
    if (known && state.commit_number <= known.commit_number && state.compacted <= known.compacted) return;
    this.#state = state;
    this.onState.emit();
  }

  /** The pool closes a connection whose query fails, so a retry after a failover resolves the host's name again. */
  async #query(text: string, values?: string[]): Promise<unknown[]> {
    this.refuseWhenClosed();
    if (this.#rollback !== undefined) throw this.#rollback;
    try {
      const { rows } = await this.#pool.query(text, values);
      this.#failingSince = undefined;
      return rows;
    } catch (error) {
      this.refuseWhenClosed();
      this.#failingSince ??= this.clock.monotonic();
      const failure = postgresError(error, this.address);
      if (error instanceof DatabaseError && error.code === raised.rolledBack) this.#rollback = failure;
      throw failure;
    }
  }

  async #retry<T>(
    attempt: () => Promise<T>,
    mayRepeat: (error: CairnError) => boolean,
    since = this.clock.monotonic(),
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
        // In a long outage each call gets one attempt, or the steps of a shutdown would each wait for their deadline.
        if (!mayRepeat(failure) || this.#isOverdue(this.#failingSince ?? since)) break;
      }
      await sleep(this.clock, backoff(failures, limits.kvRetryMilliseconds), this.closing);
    }
    throw failure;
  }

  #isOverdue(since: number): boolean {
    return this.clock.monotonic() - since >= limits.postgresCallMillisecondsMax;
  }
}

/** By SQLSTATE. Any other failure, even a wrong password, makes the metadata `unavailable` to this server's clients. */
const codes: Readonly<Record<string, ErrorCode>> = {
  [raised.outOfRange]: 'out_of_range',
  [raised.refused]: 'failed_precondition',
  '53100': 'no_space',
  XX001: 'corrupt',
  XX002: 'corrupt',
};

/** Keeps only the driver's code as the cause: its other details may quote rows, and accounts have secrets. */
function postgresError(error: unknown, address: string): CairnError {
  if (error instanceof CairnError) return error;
  const { message, code = '' } = error as NodeJS.ErrnoException;
  const known = codes[code] ?? 'unavailable';
  if (known === 'out_of_range') return new CairnError(known, message);
  const publicMessage = known === 'no_space' ? 'the metadata database is full' : 'the metadata database is unavailable';
  return new CairnError(known, `PostgreSQL at ${address}: ${message || code}`, { cause: code, publicMessage });
}

/** A network error, a server that is starting or has no free connection, or a concurrent creation of the schema. */
function isStarting({ cause, message }: CairnError): boolean {
  return /^(ECONN|EAI_AGAIN|EPIPE|57P|53300|23505|42P0[67])/.test(`${cause}`) || /terminated|timeout/.test(message);
}

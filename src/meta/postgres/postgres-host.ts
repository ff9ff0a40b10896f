// A pool of connections to one PostgreSQL server. This is the only file that talks to the driver.

import { Socket } from 'node:net';
import { Client, type ClientConfig, type Connection, Pool, Query, type QueryConfig, type QueryResult } from 'pg';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { raised } from './postgres-schema.js';
import type { PostgresSettings } from './postgres-settings.js';

export class PostgresHost {
  readonly address: string;
  readonly #sockets = new Set<Socket>();
  readonly #pool: Pool;
  /** Only until the host has responded, so that an attacker cannot downgrade a later connection. */
  #isTlsOptional: boolean;

  constructor({ client, isTlsOptional, requiresChannelBinding }: PostgresSettings) {
    const { host, port } = client;
    this.address = `${host.includes(':') ? `[${host}]` : host}:${port}`;
    this.#isTlsOptional = isTlsOptional;
    this.#pool = new Pool({
      ...client,
      Client: requiresChannelBinding ? ChannelBindingClient : Client,
      max: metadataLimits.postgresConnectionsCountMax,
      query_timeout: metadataLimits.postgresAttemptMillisecondsMax,
      stream: () => this.#newSocket(),
    });
    // The pool discards an idle connection that fails, and opens another when it needs one.
    this.#pool.on('error', () => {});
  }

  /**
   * Runs one statement, and returns its first row. The cause of an error is its SQLSTATE or system code. The pool closes
   * a connection whose query fails, so a retry after a failover resolves the host's name again.
   */
  async query(text: string, values: string[] = []): Promise<unknown> {
    const mayFallBack = this.#isTlsOptional && this.#pool.options.ssl !== false;
    try {
      const results = (await this.#pool.query(readCommitted(text, values))) as unknown as QueryResult[];
      this.#isTlsOptional = false;
      return results.at(-1)!.rows[0];
    } catch (error) {
      if (!mayFallBack || !/does not support SSL/.test((error as Error).message))
        throw postgresError(error, this.address);
      this.#pool.options.ssl = false;
      return this.query(text, values);
    }
  }

  /** Interrupts the queries in flight. */
  async close(): Promise<void> {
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
}

/**
 * A commit must see the one whose lock it has waited for, whatever the database's default isolation level. So the query
 * sets the level in its own transaction, which takes no round trip and leaves no state on a pooler's connection.
 */
function readCommitted(text: string, values: string[]): QueryConfig {
  const config = { text, values, queryMode: 'extended' };
  const query = new Query(config);
  const submitStatement = query.submit.bind(query);
  const submit = (connection: Connection) => {
    connection.stream.cork();
    connection.parse({ name: '', text: "set transaction_isolation = 'read committed'", types: [] }, true);
    connection.bind({}, true);
    connection.execute({}, true);
    submitStatement(connection);
    connection.stream.uncork();
  };
  return Object.assign(query, { text, submit });
}

/** The driver uses channel binding if the server offers it. This client closes any other connection before it sends the password. */
class ChannelBindingClient extends Client {
  constructor(config?: ClientConfig) {
    super(config);
    const { connection } = this;
    const refuse = () =>
      connection.emit('error', new Error('channel_binding=require needs TLS and a login with scram-sha-256'));
    // The driver would still use a connection whose login has failed, if the server then reported that it is ready.
    connection.on('error', () => connection.removeAllListeners('readyForQuery').stream.destroy());
    let isBound = false;
    connection.on('authenticationCleartextPassword', refuse).on('authenticationMD5Password', refuse);
    connection.on('authenticationSASL', ({ mechanisms }: { readonly mechanisms: readonly string[] }) => {
      if (!mechanisms.includes('SCRAM-SHA-256-PLUS')) refuse();
    });
    // The driver verifies the server's signature in this message.
    connection.on('authenticationSASLFinal', () => {
      isBound = true;
    });
    for (const message of ['authenticationOk', 'readyForQuery']) connection.on(message, () => isBound || refuse());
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
  const { message, code = '' } = error as NodeJS.ErrnoException;
  const known = codes[code] ?? 'unavailable';
  if (known === 'out_of_range') return new CairnError(known, message);
  const publicMessage = known === 'no_space' ? 'the metadata database is full' : 'the metadata database is unavailable';
  return new CairnError(known, `PostgreSQL at ${address}: ${message || code}`, { cause: code, publicMessage });
}

// A real PostgreSQL server as a child process.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from 'pg';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { PostgresKv, type PostgresKvOptions } from '../../../src/meta/postgres/postgres-kv.js';
import type { LocalProcess } from '../../../tools/processes/local-process.js';
import { findPostgres, postgresServer } from '../../../tools/processes/postgres-process.js';
import { freePorts } from '../network/free-ports.js';

/** The directory of the programs; undefined where they are not installed. */
export const postgresPrograms = findPostgres();

export interface Postgres {
  readonly server: LocalProcess;
  readonly url: string;
  /** PostgreSQL's data directory. */
  readonly data: string;
  open(options?: Partial<PostgresKvOptions>): Promise<PostgresKv>;
  /** Runs SQL as the superuser. Returns the rows of a single statement. */
  sql(text: string): Promise<Record<string, unknown>[]>;
  /** Closes the engines that `open` has returned. */
  closeEngines(): Promise<void>;
  /** Also ends the server and removes its data. */
  stop(): Promise<void>;
}

export async function startPostgres(programs: string): Promise<Postgres> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-postgres-'));
  const server = postgresServer(programs, join(directory, 'server'), (await freePorts(1))[0]!);
  await server.start();
  const { url } = server;
  const opened: PostgresKv[] = [];
  const closeEngines = async () => void (await Promise.all(opened.splice(0).map((kv) => kv.close())));
  return {
    server,
    url,
    closeEngines,
    data: join(directory, 'server/data'),
    async open(options) {
      const defaults = { url, schema: 'cairn', variables: {}, clock: systemClock, random: systemRandom };
      const kv = await PostgresKv.open({ ...defaults, ...options });
      opened.push(kv);
      return kv;
    },
    async sql(text) {
      const client = new Client(url);
      await client.connect();
      return (await client.query(text).finally(() => client.end())).rows;
    },
    async stop() {
      await closeEngines();
      await server.kill();
      await rm(directory, { recursive: true, force: true });
    },
  };
}

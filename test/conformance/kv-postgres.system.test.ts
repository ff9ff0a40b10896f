// The metadata suite over a real PostgreSQL.

import { afterAll, beforeAll } from 'vitest';
import { type Postgres, postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { describeWith } from '../support/runner/shared.js';
import { kvSuite } from './kv.js';

describeWith('with a real PostgreSQL', 'postgres', postgresPrograms, (programs) => {
  let postgres: Postgres;
  beforeAll(async () => {
    postgres = await startPostgres(programs);
  });
  afterAll(() => postgres.stop());

  kvSuite({
    name: 'PostgresKv',
    open: async () => ({
      kv: await postgres.open(),
      reopen: () => postgres.closeEngines().then(() => postgres.open()),
      close: () => postgres.closeEngines(),
    }),
  });
});

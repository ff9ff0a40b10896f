// A PostgreSQL primary with a streaming standby, and what a managed service does to them.

import { execFile } from 'node:child_process';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from 'pg';
import type { LocalProcess } from '../../../tools/processes/local-process.js';
import { postgresServer } from '../../../tools/processes/postgres-process.js';

type Member = LocalProcess & { readonly directory: string };

export class PostgresPair {
  /** Lists both hosts, and has no password. */
  readonly url: string;
  readonly passwordFile: string;
  #members: readonly [primary: Member, standby: Member];
  #passwordsCount = 0;

  constructor(
    private readonly programs: string,
    parent: string,
    ports: readonly number[],
  ) {
    const [first, second] = ports.map((port) => {
      const directory = join(parent, `postgres-${port}`);
      return { ...postgresServer(programs, directory, port), directory };
    });
    this.#members = [first!, second!];
    this.url = `postgres://app@${ports.map((port) => `127.0.0.1:${port}`)}/postgres`;
    this.passwordFile = join(parent, 'password');
  }

  get primary(): LocalProcess {
    return this.#members[0];
  }

  /** Killing it makes it lag until the next failover. */
  get standby(): LocalProcess {
    return this.#members[1];
  }

  async start(isSynchronous: boolean): Promise<void> {
    await this.primary.start();
    await this.sql('create role app login; create schema cairn authorization app');
    await this.rotatePassword();
    if (isSynchronous) await this.sql("alter system set synchronous_standby_names = '*'");
    await this.sql('select pg_reload_conf()');
    await this.#cloneStandby();
  }

  /** Kills the primary, promotes the standby after `outage`, and gives it a new standby. */
  async failOver(outage: () => Promise<unknown>): Promise<void> {
    await this.primary.kill();
    await outage();
    this.#members = [this.#members[1], this.#members[0]];
    await this.sql('select pg_promote()');
    await this.#cloneStandby();
  }

  /** Also ends the connections that have used the old password. */
  async rotatePassword(): Promise<void> {
    const password = `secret-${++this.#passwordsCount}`;
    await this.sql(`alter role app password '${password}'`);
    await this.sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'");
    await writeFile(`${this.passwordFile}.new`, `${password}\n`);
    await rename(`${this.passwordFile}.new`, this.passwordFile);
  }

  /** Runs SQL on the primary, as the superuser. */
  async sql(text: string): Promise<unknown[]> {
    const client = new Client(this.primary.url);
    await client.connect();
    return (await client.query(text).finally(() => client.end())).rows;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.kill()));
  }

  async #cloneStandby(): Promise<void> {
    const { directory } = this.#members[1];
    await rm(directory, { recursive: true, force: true });
    await mkdir(directory);
    const flags = [
      '--dbname',
      this.primary.url,
      '--write-recovery-conf',
      '--checkpoint=fast',
      '--no-sync',
      '--no-manifest',
    ];
    await promisify(execFile)(join(this.programs, 'pg_basebackup'), [...flags, '--pgdata', join(directory, 'data')]);
    await this.standby.start();
  }
}

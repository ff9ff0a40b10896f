// Compares the rates of the file API between a small and a large number of files in PostgreSQL.

import { randomBytes, randomInt } from 'node:crypto';
import { join } from 'node:path';
import { type Postgres, postgresPrograms, startPostgres } from '../../test/support/metadata/postgres.js';
import { concurrently, type Effort, measure, type Subject } from '../harness.js';
import { formRequest, openConnections } from '../http1-client.js';
import { closeAll, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatBudget, formatNumber } from '../report.js';

const title = '## PostgreSQL: few files compared with many';
const clients = 32;

export interface PostgresFilesSizes {
  readonly few: number;
  readonly many: number;
  /** For each run. */
  readonly requests: number;
}

/** Returns the report section. */
export async function postgresFiles(
  directory: string,
  { few, many, requests }: PostgresFilesSizes,
  effort: Effort,
): Promise<string> {
  if (postgresPrograms === undefined) return `${title}\n\n${describeMissing('postgres')}\n`;
  const postgres = await startPostgres(postgresPrograms);
  const servers: ServerProcess[] = [];
  // One after the other, so that the background work of one server does not slow the other.
  const measureWith = async (count: number) => {
    const schema = `files_${count}`;
    const flags = ['--meta=postgres', `--postgres=${postgres.url}`, `--postgres-schema=${schema}`];
    const start = async () => servers[servers.push(await spawnCairn(join(directory, schema), flags)) - 1]!;
    const { url } = await start();
    const [first] = await send(url, 1, () => upload(url, 'template'));
    await closeAll(servers.splice(0));
    const ids = await copyFile(postgres, schema, idIn(first!), count);
    const measured = await measure({ subjects: subjectsOf(await start(), ids, requests) }, effort);
    await closeAll(servers.splice(0));
    return measured;
  };
  try {
    const [small, large] = [await measureWith(few), await measureWith(many)];
    const [size] = await postgres.sql(`select pg_total_relation_size('files_${many}.keys') as bytes`);
    const rows = small.map(({ subject, median, microseconds }, i) => {
      const ratio = large[i]!.median / median;
      const times = [microseconds, large[i]!.microseconds].map(formatNumber).join(', ');
      return `| ${subject.name} | ${formatNumber(median)} | ${formatNumber(large[i]!.median)} | ${ratio.toFixed(2)} | ${times} | ${formatBudget(ratio, 0.7)} |`;
    });
    return [
      title,
      '',
      `One server with its blobs on disk, and PostgreSQL with its default settings. The client is this process, with ${clients} connections. The existing files are inserted by SQL, and share one content of 4 KiB; each takes ${formatNumber(Number(size!.bytes) / many)} bytes in the database. The CPU time is that of Cairn alone.`,
      '',
      `| requests per second | ${formatNumber(few)} files | ${formatNumber(many)} files | ratio | µs of CPU time each | budget |`,
      '|---|---:|---:|---:|---:|---|',
      ...rows,
      '',
    ].join('\n');
  } finally {
    await closeAll(servers);
    await postgres.stop();
  }
}

const idIn = (response: Buffer) => /f_[0-9a-f]{16}/.exec(`${response}`)![0];
const randomName = () => randomBytes(16).toString('hex');
const upload = (url: string, name: string) => formRequest(url, '/api/v1/files', [[name, randomBytes(4096)]]);

async function send(url: string, count: number, request: (index: number) => Buffer): Promise<Buffer[]> {
  const client = await openConnections(url, clients);
  const responses: Buffer[] = [];
  await concurrently(clients, count, async (index) => void responses.push(await client.send(request(index)))).finally(
    client.close,
  );
  return responses;
}

/** Copies the rows of the only file under random names and ids. Returns the ids. */
async function copyFile(postgres: Postgres, schema: string, id: string, count: number): Promise<string[]> {
  const [numbers, newId] = [`generate_series(1, ${count}) as n`, "'f_' || right(md5(n::text), 16)"];
  const renamed = (column: string) =>
    `convert_to(replace(replace(convert_from(${column}, 'utf8'), '${id}', ${newId}), 'template', md5(n::text)), 'utf8')`;
  await postgres.sql(`
    insert into ${schema}.keys
    select revision, create_revision, version, ${renamed('key')}, hash, ${renamed('key')}, ${renamed('value')}
    from ${numbers}, ${schema}.keys where key like 'file/%' and key not like 'file/count/%'`);
  await postgres.sql(`vacuum analyze ${schema}.keys`);
  await postgres.sql('checkpoint');
  return (await postgres.sql(`select ${newId} as id from ${numbers}`)).map((row) => `${row.id}`);
}

/** Each round deletes the files that it has stored. */
function subjectsOf(server: ServerProcess, ids: readonly string[], count: number): Subject[] {
  const { url } = server;
  let stored: Buffer[] = [];
  const request = (line: string) => Buffer.from(`${line} HTTP/1.1\r\nHost: ${new URL(url).host}\r\n\r\n`);
  const runs = {
    async 'put 4 KiB'() {
      stored = await send(url, count, () => upload(url, randomName()));
      return stored;
    },
    'get a random file': () => send(url, count, () => request(`GET /api/v1/files/${ids[randomInt(ids.length)]}`)),
    'list 20 after a random name': () =>
      send(url, count, () => request(`GET /api/v1/files?page_size=20&after=${randomName()}`)),
    delete: () => send(url, count, (index) => request(`DELETE /api/v1/files/${idIn(stored[index]!)}`)),
  };
  return Object.entries(runs).map(([name, run]) => ({ name, server, run: async () => (await run()).length }));
}

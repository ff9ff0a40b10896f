// Makes each table of a server's metadata unreadable in turn, permanently and for one call. Every job gives the right result or
// an error, and works again without a restart. The same jobs then run on engines whose pages end early.

import { cp, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { type FailingOpens, failingOpens, makeFailingOpens, splitIntoTables } from '../support/metadata/many-tables.js';
import { postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { limitsVariable } from '../support/runner/adjustable-limits.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { FailedCommand, fillStore, type ScanJob, scanJobs } from './scan-jobs.js';

const tablesCount = 9;
const directory = suiteDirectory('unreadable');
const [original, data] = [join(directory, 'original'), join(directory, 'data')];
const wanted = new Map<ScanJob, string>();
let tables: string[];

/** The copy has no saved marks, so its first collection reads all roots. */
async function serveCopy({ flags = [] }: ScanJob, env: Readonly<Record<string, string>> = {}) {
  await rm(data, { recursive: true, force: true });
  await cp(original, data, { recursive: true, filter: (path) => basename(path) !== 'marks' });
  return startCairnServer(['--data', data, '--durability', 'memory', ...flags], { ownProcess: true, env });
}

beforeAll(async () => {
  const server = await startCairnServer(['--data', original, '--durability', 'memory']);
  await fillStore(server.url, directory);
  await server.stop();
  tables = await splitIntoTables(join(original, 'meta'), tablesCount);
  for (const job of scanJobs) {
    const healthy = await serveCopy(job);
    wanted.set(job, await job.run(healthy.url, directory));
    await healthy.stop();
  }
});

/** The results are too long for a readable diff. */
function expectResult(job: ScanJob, result: string, when: string): void {
  const want = wanted.get(job)!;
  expect(result.split('\n').length, `the lines of ${job.name} ${when}`).toBe(want.split('\n').length);
  expect(result, `${job.name} ${when}`).toBe(want);
}

describeWith('with an unreadable table', 'Linux and a C compiler', failingOpens, () => {
  let opens: FailingOpens;
  beforeAll(() => {
    opens = makeFailingOpens(directory);
  });

  it.for(scanJobs)('$name gives the right result or an error', async (job) => {
    let failuresCount = 0;
    for (const table of tables) {
      opens.heal();
      const server = await serveCopy(job, opens.env('meta'));
      onTestFinished(() => void server.stop('SIGKILL'));
      // In this order, because LevelDB never opens a table again that it has once read.
      for (const when of ['always', 'once'] as const) {
        opens.fail(table, when);
        try {
          expectResult(job, await job.run(server.url, directory), `when ${basename(table)} fails ${when}`);
        } catch (error) {
          if (!(error instanceof FailedCommand)) throw error;
          failuresCount++;
        }
      }
      opens.heal();
      // Eviction, and a database whose compaction has failed, try again after a pause.
      const result = await vi.waitFor(() => job.run(server.url, directory), { timeout: 300_000, interval: 1000 });
      expectResult(job, result, `after ${basename(table)} has failed`);
      expect(server.stderr()).not.toContain('the disk is full');
      await server.stop();
    }
    expect(failuresCount).toBeGreaterThan(0);
  });
});

/** A page ends after a few dozen rows. PostgreSQL's functions have the limit that the server had when it created them. */
async function expectResultsWithShortPages(engine: readonly string[]): Promise<void> {
  const env = { [limitsVariable]: JSON.stringify({ metadataLimits: { kvPageBytesMax: 16_384 } }) };
  await rm(data, { recursive: true, force: true });
  for (const job of scanJobs) {
    const args = ['--data', data, '--durability', 'memory', ...engine, ...(job.flags ?? [])];
    const server = await startCairnServer(args, { ownProcess: true, env });
    onTestFinished(() => void server.stop('SIGKILL'));
    if (job === scanJobs[0]) await fillStore(server.url, directory);
    expectResult(job, await job.run(server.url, directory), 'with short pages');
    await server.stop();
  }
}

it('gives the right results if the pages of LevelDB end early', () => expectResultsWithShortPages([]));

describeWith('on etcd', 'etcd', etcdProgram, (program) => {
  it('gives the right results if its pages end early', async () => {
    const etcd = await startEtcd(program, 1);
    onTestFinished(() => etcd.stop());
    await expectResultsWithShortPages(['--meta', 'etcd', '--etcd', etcd.endpoints[0]!]);
  });
});

describeWith('on PostgreSQL', 'PostgreSQL', postgresPrograms, (programs) => {
  it('gives the right results if its pages end early', async () => {
    const postgres = await startPostgres(programs);
    onTestFinished(() => postgres.stop());
    await expectResultsWithShortPages(['--meta', 'postgres', '--postgres', postgres.url]);
  });
});

// Migrates metadata between engines with export and import.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { etcdProgram, startEtcd } from '../../support/metadata/etcd.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';

let directory: string;
let server: CairnServerProcess;
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-meta-'));
  server = await startCairnServer(['--data', join(directory, 'data'), '--node-id', 'here']);
});
afterAll(async () => {
  await server.stop();
  rmSync(directory, { recursive: true });
});

const meta = (args: readonly string[], input?: string | Uint8Array) =>
  runCairn(['meta', ...args], { server: server.url, input });

describeWith('from LevelDB to etcd', 'etcd', etcdProgram, (program) => {
  it('copies all keys and deletes the previous ones', async () => {
    const keys = { compares: [], success: [] as object[] };
    for (let i = 0; i < 100; i++) keys.success.push({ kind: 'put', key: `move/${i}`, value: 'x'.repeat(i * 300) });
    for (let i = 0; i < 3; i++) await meta(['txn'], JSON.stringify(keys).replaceAll('move/', `move/${i}/`));
    const exported = join(directory, 'export');
    const { bytes } = await meta(['export']);
    writeFileSync(exported, bytes);

    const cluster = await startEtcd(program, 1);
    try {
      const args = ['--meta', 'etcd', '--etcd', cluster.endpoints[0]!, '--data', join(directory, 'other')];
      const other = await startCairnServer(args);
      const there = (args: readonly string[]) => runCairn(['meta', ...args], { server: other.url });
      try {
        await there(['put', 'stray', 'gone']);
        expect((await there(['import', exported])).stdout).toMatch(/^\d+ put, [1-9]\d* deleted\n$/);
        const [, ...lines] = (await there(['export'])).stdout.split('\n');
        // A server on etcd may write the row of its clock at any time, which also changes the count in the last line.
        const copied = (all: string[]) => all.filter((line) => !/^\{"(key":"cluster\/clocks\/|end":)/.test(line));
        expect(copied(lines)).toEqual(copied(bytes.toString().split('\n').slice(1)));
        expect(JSON.parse((await there(['status', '--json'])).stdout)).toMatchObject({ engine: 'etcd', peers: [] });
      } finally {
        await other.stop();
      }
      // A server can start on the imported metadata.
      await (await startCairnServer(args)).stop();
    } finally {
      await cluster.stop();
    }
  });
});

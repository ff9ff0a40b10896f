// Numbered files and live streams on the real metadata engines.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { EtcdKv } from '../../src/meta/etcd/etcd-kv.js';
import { everyKey } from '../../src/meta/keys.js';
import type { KvStore } from '../../src/meta/kv.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import { bootstrapGroup, type StartedNode } from '../support/cluster/raft-nodes.js';
import { type EtcdCluster, etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { type Postgres, postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { describeWith } from '../support/runner/shared.js';
import { liveStreamsSuite } from './live-streams.js';
import { numberedFilesSuite } from './numbered-files.js';

let directory: string;
const opened: KvStore[] = [];
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-engines-'));
});
afterAll(async () => {
  await Promise.all(opened.map((kv) => kv.close()));
  await rm(directory, { recursive: true });
});

function suites(name: string, openKv: () => Promise<KvStore>): void {
  const openEmpty = async () => {
    const kv = await openKv();
    await kv.txn({ success: [{ kind: 'delete', range: everyKey }] });
    return kv;
  };
  numberedFilesSuite(name, openEmpty, true);
  liveStreamsSuite(name, openEmpty, true);
}

suites('LevelDB', async () => {
  const kv = await LevelKv.open({ directory: join(directory, `level-${opened.length}`), nodeId: 'here' });
  opened.push(kv);
  return kv;
});

describe('with a Raft group of three nodes', () => {
  let group: readonly StartedNode[];
  let asked = 0;
  beforeAll(async () => {
    group = await bootstrapGroup(directory, 3);
  });
  afterAll(() => Promise.all(group.map(({ kv }) => kv.close())));
  suites('a Raft group', async () => group[asked++ % group.length]!.kv);
});

describeWith('with a real etcd', 'etcd', etcdProgram, (program) => {
  let cluster: EtcdCluster;
  let kv: EtcdKv;
  beforeAll(async () => {
    cluster = await startEtcd(program, 1);
    kv = new EtcdKv({ endpoints: cluster.endpoints, prefix: 'cairn/', clock: systemClock });
  });
  afterAll(async () => {
    await kv.close();
    await cluster.stop();
  });
  suites('etcd', async () => kv);
});

describeWith('with a real PostgreSQL', 'postgres', postgresPrograms, (programs) => {
  let postgres: Postgres;
  let kv: KvStore;
  beforeAll(async () => {
    postgres = await startPostgres(programs);
    kv = await postgres.open();
  });
  afterAll(() => postgres.stop());
  suites('PostgreSQL', async () => kv);
});

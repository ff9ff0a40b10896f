// Two servers backed by a real object store, with their metadata in etcd or PostgreSQL, and the operator's actions.

import { cp, rename, rm } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ObjectStore } from '../../src/lib/object-store/object-store.js';
import { etcdMembers } from '../../tools/processes/engine-processes.js';
import type { LocalProcess } from '../../tools/processes/local-process.js';
import { postgresServer } from '../../tools/processes/postgres-process.js';
import type { Seaweed } from '../support/bucket/seaweedfs.js';
import { makeSmallDisk } from '../support/disk/small-disk.js';
import { etcdProgram } from '../support/metadata/etcd.js';
import { postgresPrograms } from '../support/metadata/postgres.js';
import { freePorts } from '../support/network/free-ports.js';
import {
  type Actions,
  backUp,
  commonActions,
  interfaceNamed,
  meanwhile,
  rollingRestart,
  toggleWorkers,
  trustMetadata,
  writeLarge,
} from './common-actions.js';
import { blake3Of } from './interfaces.js';
import type { Operator, Setup } from './operator.js';
import { ServerProcess } from './server-process.js';
import { diskSize } from './single-node.js';

export interface Bucket extends Setup {
  readonly objects: ObjectStore;
  readonly engine: 'etcd' | 'postgres';
  readonly database: Database;
  /** Starts a new server of the engine on the data in this directory. */
  startDatabase(directory: string): Promise<Database>;
  /** The object store denies every PUT, as after a change of the key's permissions. */
  refusesWrites: boolean;
}

interface Database extends LocalProcess {
  readonly directory: string;
}

export async function bucket(
  engine: Bucket['engine'],
  seaweed: Seaweed,
  directory: string,
  folder: string,
): Promise<Bucket> {
  const proxy = createServer((incoming, response) => {
    if (setup.refusesWrites && incoming.method === 'PUT') {
      incoming.resume().on('end', () => response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>'));
      return;
    }
    const { method, headers } = incoming;
    const outgoing = request(seaweed.url + incoming.url, { method, headers }, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode!, reply.headers));
    });
    incoming.pipe(outgoing.on('error', () => response.destroy()));
    response.on('close', () => response.writableFinished || outgoing.destroy());
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  const endpoint = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;

  const databases: Database[] = [];
  const startDatabase = async (at: string) => {
    const ports = await freePorts(2);
    const started =
      engine === 'etcd' ? etcdMembers(etcdProgram!, at, ports)[0]! : postgresServer(postgresPrograms!, at, ports[0]!);
    databases.push({ ...started, directory: at });
    await databases.at(-1)!.start();
    return databases.at(-1)!;
  };
  const servers: ServerProcess[] = [];
  for (const name of ['n1', 'n2']) {
    servers.push(await ServerProcess.create(name, await makeSmallDisk(diskSize)));
    servers.at(-1)!.env = { ...seaweed.variables, AWS_ENDPOINT_URL: endpoint, AWS_EC2_METADATA_DISABLED: 'true' };
  }
  const setup: Bucket = {
    servers,
    engine,
    hasAccounts: engine === 'postgres',
    startDatabase,
    refusesWrites: false,
    objects: await seaweed.open(folder),
    database: await startDatabase(join(directory, 'database')),
    flagsOf: ({ name }) => [
      ...(name === 'n2' && engine === 'etcd' ? ['--workers', '1'] : []),
      ...['--store', `s3://cairn/${folder}`, '--meta', engine, `--${engine}`, setup.database.url],
    ],
    async close() {
      proxy.closeAllConnections();
      proxy.close();
      await Promise.all([
        setup.objects.close(),
        ...databases.map((database) => database.kill()),
        ...servers.map(({ disk }) => disk.remove()),
      ]);
    },
  };
  return setup;
}

async function snapshotOfDatabase(operator: Operator<Bucket>): Promise<string> {
  const { database } = operator.setup;
  const snapshot = operator.newPath('database');
  database.freeze();
  await cp(database.directory, snapshot, { recursive: true }).finally(() => database.thaw());
  return snapshot;
}

/** Runs `cairn rebuild` with the flags of a server. With `codes`, status must advise it. */
async function rebuild(operator: Operator<Bucket>, codes: readonly string[] | undefined): Promise<void> {
  const [server] = operator.setup.servers;
  const command = codes === undefined ? ['rebuild'] : await operator.advice(codes, /^rebuild/);
  const flags = [...operator.setup.flagsOf(server!), '--data', operator.newPath('rebuild')];
  await operator.run([...command, ...flags], { env: server!.env, ownProcess: true });
}

export const bucketActions: Actions<Bucket> = {
  ...commonActions,
  'restart one after the other with other flags': toggleWorkers,
  'restart one after the other with empty directories': (operator) =>
    rollingRestart(operator, (server) => server.wipe()),

  async 'put back an old copy of one directory'(operator) {
    const server = operator.random.pick(operator.setup.servers);
    const snapshot = operator.newPath('snapshot');
    await server.snapshot(snapshot);
    await operator.traffic({ deletes: 5 });
    await operator.stop([server]);
    await server.putBack(snapshot);
    await operator.start(server);
    await operator.untilHealthy();
  },

  async 'take away the right to write'(operator) {
    operator.setup.refusesWrites = true;
    expect(await operator.write(interfaceNamed('blob'), operator.random.bytes(100))).toBeUndefined();
    await operator.expectUnwell('the bucket refuses writes');
    await meanwhile(operator);
    operator.setup.refusesWrites = false;
    await operator.untilHealthy();
  },

  async 'stop the metadata engine'(operator) {
    await operator.setup.database.kill();
    await operator.until('status notices', async () =>
      (await operator.problems()).some(({ code }) => code === `${operator.setup.engine}_unreachable`),
    );
    await operator.setup.database.start();
    await operator.untilHealthy();
  },

  async 'lose an object, and restore its blob from a backup'(operator) {
    const { objects, servers } = operator.setup;
    // Once a blob is chunked, its large object is garbage, and deleting that would lose nothing.
    operator.flags = ['--no-chunk-sharing'];
    await rollingRestart(operator);
    const { bytes } = await writeLarge(operator, 1_500_000);
    await backUp(operator);
    await operator.run(['gc']);
    const lost: string[] = [];
    for await (const { name } of objects.list('large/')) if (name.includes(blake3Of(bytes))) lost.push(name);
    expect(lost).not.toEqual([]);
    await objects.delete(lost);
    await operator.stop(servers, 'SIGTERM');
    for (const server of servers) await server.wipe();
    await operator.start(...servers);
    await operator.verify({ hidesData: true });
    await operator.attempt(['backup', operator.repository, '--keep-last', '1']);
    await operator.expectUnwell('an object is lost');
    await operator.run(['restore', operator.repository, blake3Of(bytes)]);
    if ((await operator.problems()).some(({ code }) => code === 'missing_objects')) {
      await rebuild(operator, ['missing_objects']);
      await trustMetadata(operator);
    }
    await operator.untilHealthy();
    operator.flags = [];
    await rollingRestart(operator);
  },

  async 'restore an old snapshot of the metadata, and rebuild'(operator) {
    const { database, servers } = operator.setup;
    const snapshot = await snapshotOfDatabase(operator);
    const before = new Set(operator.ledger.items.map(({ handle }) => handle));
    const stopped = operator.random.seed % 2 === 0 ? servers : [];
    await operator.stop(stopped, 'SIGTERM');
    await operator.start(...stopped);
    await operator.write(interfaceNamed('blob'), operator.random.bytes(3000));
    await operator.traffic({ writes: 12, deletes: 0 });
    // A deletion makes the servers remember this metadata in memory.
    for (const server of servers) {
      const unwanted = (await operator.write(interfaceNamed('blob'), operator.random.bytes(100)))!;
      operator.ledger.forget(unwanted);
      await operator.run(['rm', blake3Of(unwanted.bytes)], { server });
    }
    await operator.stop(stopped);
    await database.kill();
    await rm(database.directory, { recursive: true });
    await rename(snapshot, database.directory);
    await database.start();
    // Names that are newer than the snapshot are lost, and a rebuild may resurrect deleted blobs.
    for (const item of operator.ledger.items) {
      const isNamed = !item.via.isEvictable;
      if (isNamed && !before.has(item.handle)) operator.ledger.forget(item);
      else if (!isNamed && item.state === 'deleted') item.state = 'either';
    }
    await operator.start(...stopped);
    const seeTheLoss = stopped.length === 0 && operator.setup.engine === 'postgres';
    if (seeTheLoss) {
      await operator.until('the servers exit', async () => operator.serving.length === 0);
      await operator.start(...servers);
    }
    if (stopped.length > 0) await operator.expectUnwell('the metadata is older than the bucket');
    await operator.attempt(['gc']);
    // Such servers rebuild by themselves, and a command beside them must do no harm.
    await rebuild(operator, seeTheLoss ? undefined : ['forgotten_objects']);
    await operator.until('the servers take writes again', async () => {
      const codes = (await operator.problems()).map(({ code }) => code);
      // A deleted blob may reappear without its collected chunks if a pack has dropped its tombstone.
      // The ledger notices if this removes a live one.
      const damage = codes.includes('damaged_blobs') ? (await operator.attempt(['scrub'])).stdout : '';
      for (const digest of damage.match(/blake3:[0-9a-f]{64}/g) ?? []) {
        await operator.attempt(['rm', '--force', digest]);
      }
      return codes.every((code) => code === 'metadata_distrusted');
    });
    await trustMetadata(operator);
    await operator.untilHealthy();
    for (const server of servers) {
      await operator.write(interfaceNamed('file'), operator.random.bytes(3000));
      await operator.run(['gc'], { server });
    }
  },

  async 'run a drill with a copy of the metadata on the same bucket'(operator) {
    const [first] = operator.setup.servers;
    const copy = await operator.setup.startDatabase(await snapshotOfDatabase(operator));
    await operator.traffic();
    const drill = await operator.sideServer('drill');
    drill.env = first!.env;
    drill.token = first!.token;
    await drill.start([...operator.setup.flagsOf(drill).slice(0, -1), copy.url]);
    await operator.attempt(['gc', '--trust-metadata'], { server: drill });
    await operator.until('the drill knows that it is a copy', async () =>
      (await operator.problems(drill)).some(({ code }) => code === 'forgotten_objects'),
    );
    await drill.stop('SIGKILL');
    await copy.kill();
    await operator.untilHealthy();
  },
};

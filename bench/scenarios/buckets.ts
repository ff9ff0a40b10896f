// Compares one bucket-backed server with bazel-remote's S3 backend, on the same SeaweedFS. Both cache recently used
// blobs on disk. Cairn acknowledges a write once the object store has it, bazel-remote once its local disk has it.

import { createHash, randomBytes } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock } from '../../src/base/clock.js';
import { hashHex } from '../../src/base/digest.js';
import { systemRandom } from '../../src/base/random.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import type { ObjectStore } from '../../src/lib/object-store/object-store.js';
import { openObjectStore } from '../../src/lib/object-store/open-object-store.js';
import { startFaultyProxy } from '../../test/support/network/faulty-proxy.js';
import { freePorts } from '../../test/support/network/free-ports.js';
import { seededRandom } from '../../test/support/simulation/random.js';
import { seaweedPortsCount, seaweedServer, seaweedVariables } from '../../tools/processes/engine-processes.js';
import { type BigBlob, makeBigBlob, writeDurably } from '../big-blob.js';
import { concurrently, type Effort, type Scenario, type Subject } from '../harness.js';
import { curl } from '../load.js';
import { type BazelRemote, spawnBazelRemote } from '../peers/bazel-remote.js';
import { closeAll, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing, findProgram, missingPrograms } from '../programs.js';
import { compare } from '../report.js';
import { findMissing } from './find-missing.js';
import { smallPutsToBazelRemote, smallPutsToCairn } from './http-writes.js';

export interface BucketWork {
  /** See `SmallPuts`. */
  readonly blobs: number;
  readonly seconds: number;
  /** Size of the large blob. */
  readonly mebibytes: number;
  /** Find-missing calls, of 4,096 digests each. */
  readonly requests: number;
  /** Number of small blobs for which object store requests are counted. */
  readonly counted: number;
}

interface Servers {
  readonly cairn: ServerProcess;
  readonly bazelRemote: BazelRemote | undefined;
}

/** Each server thread must send a few gigabytes before the JIT has compiled the hot path. */
const warmUpsCount = 60;
const titles = ['small writes', 'one large blob up', 'one large blob down', 'find missing', 'requests'] as const;
const about =
  'Both servers are backed by the same SeaweedFS, which syncs before it acknowledges. Cairn acknowledges a write once SeaweedFS has the blob; bazel-remote does so earlier. CPU time excludes SeaweedFS.';
/** The prefix of bazel-remote's objects. */
const bazelRemoteFolder = (directory: string) => `bazel-remote-${basename(directory)}`;

async function openServers(directory: string, url: string): Promise<Servers> {
  await mkdir(directory, { recursive: true });
  const variables = seaweedVariables(url);
  const cairn = await spawnCairn(join(directory, 'cairn'), [`--store=s3://cairn/${basename(directory)}`], {
    env: variables,
  });
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'), {
    's3.endpoint': new URL(url).host,
    's3.bucket': 'cairn',
    's3.prefix': bazelRemoteFolder(directory),
    's3.auth_method': 'access_key',
    's3.access_key_id': variables.AWS_ACCESS_KEY_ID,
    's3.secret_access_key': variables.AWS_SECRET_ACCESS_KEY,
    's3.disable_ssl': true,
    's3.bucket_lookup_type': 'path',
    's3.region': 'us-east-1',
  });
  return { cairn, bazelRemote };
}

export async function buckets(directory: string, work: BucketWork, effort: Effort): Promise<string> {
  const program = findProgram('weed');
  if (program === undefined) {
    return titles.map((title) => `## Bucket: ${title}\n\n${describeMissing('weed')}\n`).join('\n');
  }
  const bucket = await seaweedServer(program, join(directory, 'weed'), await freePorts(seaweedPortsCount));
  await bucket.start();
  try {
    const counted = await countRequests(join(directory, 'counted'), bucket.url, work.counted);
    const measured = join(directory, 'measured');
    const servers = await openServers(measured, bucket.url);
    const copies = await openObjectStore(`s3://cairn/${bazelRemoteFolder(measured)}`, {
      variables: seaweedVariables(bucket.url),
      homeDirectory: '/',
      readTextFile: async () => undefined,
      clock: systemClock,
      random: systemRandom,
    });
    const large = makeBigBlob(work.mebibytes);
    const sections = [
      await compare(smallWrites(directory, servers, copies, work), effort),
      await compare(uploads(directory, servers, copies, work.mebibytes), effort),
      await compare(await downloads(directory, servers, large), effort),
    ];
    // Closes the servers.
    const requests = await findMissing(directory, work.requests, servers);
    sections.push(await compare({ ...requests, title: `Bucket: ${titles[3]}`, about }, effort));
    return [...sections, counted].join('\n');
  } finally {
    await bucket.kill();
  }
}

function scenarioOf(title: string, unit: string, subjects: readonly Subject[]): Scenario {
  const missing = missingPrograms(['bazel-remote']);
  return { title: `Bucket: ${title}`, about, unit, baselineCount: 1, subjects, missing, close: async () => {} };
}

function smallWrites(
  directory: string,
  { cairn, bazelRemote }: Servers,
  copies: ObjectStore,
  work: BucketWork,
): Scenario {
  const puts = { directory, ...work };
  if (findProgram('wrk') === undefined) return { ...scenarioOf(titles[0], 'blobs', []), missing: ['wrk'] };
  const theirs = bazelRemote && smallPutsToBazelRemote(puts, 'bazel-remote', bazelRemote.url);
  return scenarioOf(`${titles[0]}, 4 KiB by 16 connections, until the object store has them`, 'blobs', [
    ...(theirs ? [{ ...untilCounted(theirs, copies), server: bazelRemote }] : []),
    { ...smallPutsToCairn(puts, 'PUT', cairn.url), server: cairn },
  ]);
}

/** Extends each run until the object store has one new object per blob written. */
function untilCounted(subject: Subject, copies: ObjectStore): Subject {
  const count = async () => {
    let found = 0;
    for await (const _object of copies.list('')) found++;
    return found;
  };
  return {
    ...subject,
    async run() {
      const before = await count();
      const written = await subject.run();
      for (;;) {
        const start = performance.now();
        if ((await count()) >= before + written) return written;
        // Pause as long as the listing took, so that polling does not starve the uploads.
        await sleep(performance.now() - start);
      }
    },
  };
}

function uploads(directory: string, { cairn, bazelRemote }: Servers, copies: ObjectStore, mebibytes: number): Scenario {
  const file = join(directory, 'upload');
  let blob: BigBlob;
  const put = (name: string, server: ServerProcess, path: () => string): Subject => ({
    name,
    server,
    async prepare() {
      blob = makeBigBlob(mebibytes);
      await writeDurably(file, blob.pieces);
    },
    async run() {
      await curl(server.url + path(), file);
      return mebibytes;
    },
  });
  const theirs = bazelRemote && put('bazel-remote', bazelRemote, () => `/cas/${blob.sha256}`);
  const untilCopied = (subject: Subject): Subject => ({
    ...subject,
    async run() {
      const written = await subject.run();
      const name = `cas/${blob.sha256.slice(0, 2)}/${blob.sha256}`;
      while ((await copies.get(name, { start: 0, end: 1 })) === undefined) await sleep(20);
      return written;
    },
  });
  return {
    ...scenarioOf(`${titles[1]}, ${mebibytes} MiB, until the object store has it`, 'MiB', [
      ...(theirs ? [untilCopied(theirs)] : []),
      put('PUT', cairn, () => blob.path),
    ]),
    close: () => copies.close(),
  };
}

async function downloads(directory: string, { cairn, bazelRemote }: Servers, blob: BigBlob): Promise<Scenario> {
  const file = join(directory, 'download');
  await writeDurably(file, blob.pieces);
  const get = async (name: string, server: ServerProcess, path: string): Promise<Subject> => {
    const url = server.url + path;
    await curl(url, file);
    for (let i = 0; i < warmUpsCount; i++) await curl(url);
    return {
      name,
      server,
      async run() {
        const received = await curl(url);
        if (received !== blob.size) throw new Error(`${name}: got ${received} bytes of ${blob.size}`);
        return blob.pieces.length;
      },
    };
  };
  return scenarioOf(`${titles[2]}, ${blob.pieces.length} MiB, from the local caches of warm servers`, 'MiB', [
    ...(bazelRemote ? [await get('bazel-remote', bazelRemote, `/cas/${blob.sha256}`)] : []),
    { ...(await get('GET', cairn, blob.path)), budget: 1 },
  ]);
}

/** Counts each server's object store requests through a proxy. Starts separate servers. */
async function countRequests(directory: string, url: string, count: number): Promise<string> {
  const proxy = await startFaultyProxy(url, seededRandom(1));
  const { cairn, bazelRemote } = await openServers(directory, proxy.url);
  const blobs = Array.from({ length: count }, () => randomBytes(4096));
  /** Counts the requests made during `work` and until the object store is idle again. */
  const during = async (work: () => Promise<void>): Promise<number> => {
    const before = proxy.requestsCount;
    await work();
    for (let last = -1; last !== proxy.requestsCount; await sleep(500)) last = proxy.requestsCount;
    return proxy.requestsCount - before;
  };
  const row = async (name: string, base: string, nameOf: (blob: Uint8Array) => string): Promise<string> => {
    const send = (method: string, some: readonly Uint8Array[]) =>
      concurrently(16, some.length, async (at) => {
        const body = method === 'PUT' ? new Uint8Array(some[at]!) : null;
        const response = await fetch(base + nameOf(some[at]!), { method, body });
        await response.arrayBuffer();
      });
    const writing = await during(() => send('PUT', blobs));
    const asking = await during(() =>
      send(
        'HEAD',
        blobs.map(() => randomBytes(32)),
      ),
    );
    return `| ${name} | ${(writing / count).toFixed(3)} | ${(asking / count).toFixed(3)} |`;
  };
  try {
    const rows = [
      ...(bazelRemote
        ? [
            await row('bazel-remote', `${bazelRemote.url}/cas/`, (blob) =>
              createHash('sha256').update(blob).digest('hex'),
            ),
          ]
        : []),
      await row('Cairn', `${cairn.url}/blobs/`, (blob) => hashHex(hashBytes(blob))),
    ];
    return [
      `## Bucket: ${titles[4]} to the object store for each blob`,
      '',
      `${count} blobs of 4 KiB, 16 in flight, and as many lookups of absent blobs.`,
      '',
      '| | per write | per lookup |',
      '|---|---:|---:|',
      ...rows,
      '',
    ].join('\n');
  } finally {
    await closeAll([cairn, bazelRemote]);
    await proxy.close();
  }
}

// Stateless servers with accounts and workers behind HAProxy, on MinIO with 30 ms added and on PostgreSQL with a standby.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFailed, onTestFinished } from 'vitest';
import { ask, localProcess } from '../../../tools/processes/local-process.js';
import { minioProgram, startMinio } from '../../support/bucket/minio.js';
import { postgresPrograms } from '../../support/metadata/postgres.js';
import { startFaultyProxy } from '../../support/network/faulty-proxy.js';
import { freePorts } from '../../support/network/free-ports.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { findProgram } from '../../support/runner/find-program.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';
import { exampleProbe, Pod } from './pod.js';
import { PostgresPair } from './postgres-pair.js';

const haproxyProgram = findProgram('haproxy');
export const deploymentPrograms = haproxyProgram && minioProgram && postgresPrograms;

interface DeploymentOptions {
  readonly podsCount: number;
  readonly isSynchronous: boolean;
  readonly flags?: readonly string[];
  readonly seed?: number;
}

export type Deployment = Awaited<ReturnType<typeof startDeployment>>;

/** It ends with the test. */
export async function startDeployment({ podsCount, isSynchronous, flags = [], seed = 1 }: DeploymentOptions) {
  const directory = await testDirectory();
  const events: string[] = [];
  const log = (line: string) => void events.push(`${new Date().toISOString()} ${line}`);
  onTestFailed(() => void process.stderr.write(`${events.slice(-300).join('\n')}\n`));

  const minio = await startMinio(minioProgram!);
  onTestFinished(() => minio.stop());
  const objects = await minio.open('unattended');
  onTestFinished(() => objects.close());
  const link = await startFaultyProxy(minio.url, seededRandom(seed));
  onTestFinished(() => link.close());
  link.delayMilliseconds = 30;
  const database = new PostgresPair(postgresPrograms!, directory, await freePorts(2));
  onTestFinished(() => database.stop());
  await database.start(isSynchronous);

  const [balancerPort, ...ports] = await freePorts(1 + podsCount);
  let disksCount = 0;
  const newPod = (port: number) =>
    new Pod({
      port,
      log,
      data: join(directory, `pod-${++disksCount}`),
      variables: { ...minio.variables, AWS_ENDPOINT_URL: link.url },
      flags: [
        ...[
          '--store=s3://cairn/unattended',
          '--cache-size=16MiB',
          '--workers=1',
          '--gateway=http',
          '--require-accounts',
        ],
        ...['--meta=postgres', `--postgres=${database.url}`, `--postgres-password-file=${database.passwordFile}`],
        ...flags,
      ],
    });
  const pods = ports.map(newPod);
  onTestFinished(async () => void (await Promise.all(pods.map((pod) => pod.delete('SIGKILL')))));
  const untilReady = (pod: Pod) => expect.poll(() => pod.probe(exampleProbe('readinessProbe').path)).toBe(200);
  for (const pod of pods) await untilReady(pod);
  const token = await createAdmin(pods[0]!.url);
  const url = await startBalancer(directory, balancerPort!, ports);
  const call = (path: string, init: RequestInit = {}, server = url) =>
    fetch(server + path, {
      ...init,
      headers: { authorization: `Bearer ${token}` },
      signal: AbortSignal.timeout(90_000),
    });

  return {
    url,
    token,
    pods,
    database,
    link,
    log,
    call,
    /** Replaces a pod by one with an empty disk and a new name. */
    async replace(index: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
      await pods[index]!.delete(signal);
      pods[index] = newPod(ports[index]!);
      await untilReady(pods[index]);
    },
    /** The codes of what `cairn status` reports on any server. */
    async problems(): Promise<string[]> {
      const codes = new Set<string>();
      for (const pod of pods) {
        const { stdout } = await runCairn(['status', '--json'], { server: pod.url, env: { CAIRN_TOKEN: token } });
        for (const { code } of JSON.parse(stdout || '{}').problems ?? [{ code: 'unreachable' }]) codes.add(code);
      }
      return [...codes];
    },
    async measureBucket(): Promise<{ count: number; bytes: number }> {
      const total = { count: 0, bytes: 0 };
      for await (const { sizeBytes } of objects.list('')) {
        total.count++;
        total.bytes += sizeBytes;
      }
      return total;
    },
  };
}

/** Returns its token. */
async function createAdmin(server: string): Promise<string> {
  const password = 'a long password';
  await runCairn(['user', 'add', 'root', '--role', 'admin'], { server, input: password });
  const created = await runCairn(['token', 'create', '--user', 'root', '--json'], {
    server,
    env: { CAIRN_PASSWORD: password },
  });
  return JSON.parse(created.stdout).token;
}

/** Returns its URL. It sends requests to the servers that pass the example's readiness probe. */
async function startBalancer(directory: string, port: number, serverPorts: readonly number[]): Promise<string> {
  const { path, periodMilliseconds, failuresCountMax } = exampleProbe('readinessProbe');
  const check = `check inter ${periodMilliseconds} fall ${failuresCountMax} rise 1`;
  const lines = [
    ...['global', 'maxconn 500', 'listen cairn', `bind 127.0.0.1:${port}`, 'mode http', 'balance roundrobin'],
    ...[
      'timeout connect 5s',
      'timeout client 2m',
      'timeout server 2m',
      'option redispatch 1',
      `option httpchk GET ${path}`,
    ],
    ...serverPorts.map((each) => `server pod-${each} 127.0.0.1:${each} ${check}`),
  ];
  const [file, url] = [join(directory, 'haproxy.cfg'), `http://127.0.0.1:${port}`];
  await writeFile(file, `${lines.join('\n')}\n`);
  const balancer = localProcess({
    url,
    command: [haproxyProgram!, '-db', '-f', file],
    isServing: () => ask(url + path).then(Boolean),
  });
  onTestFinished(() => balancer.kill());
  await balancer.start();
  return url;
}

// Stock gRPC libraries make thousands of calls that end without a message, beside a download on the same channel. Each
// library ends such a call with other frames. The client programs take the path of a `Plan`, and print an `Outcome`.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { create, type DescMessage, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { Client, credentials, type ServiceError, status } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connectionLimits } from '../../src/base/limits/connection.js';
import { mib } from '../../src/base/units.js';
import { GetFileRequestSchema } from '../../src/gen/cairn/v1/file_service_pb.js';
import { DownloadRequestSchema, UploadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';
import { clientsDirectory, goProgram, installed, pythonCommand, pythonProgram, run } from './toolchains.js';

/** The messages are in base64. */
interface Plan {
  readonly address: string;
  readonly download: string;
  readonly method: string;
  readonly messages: readonly string[];
  readonly count: number;
  readonly concurrency: number;
}

interface Outcome {
  /** The number of calls by status code. */
  readonly calls: Record<string, number>;
  /** Its status code. */
  readonly download: string;
}

const encode = <Schema extends DescMessage>(schema: Schema, message: MessageInitShape<Schema>) =>
  Buffer.from(toBinary(schema, create(schema, message))).toString('base64');
const digestOf = (bytes: Uint8Array) => ({ blake3: digestBlob(bytes).hash, sizeBytes: BigInt(bytes.length) });

// The download exceeds the receive window of every library, so it stays open.
const [uploaded, downloaded] = [randomBytes(mib), randomBytes(64 * mib)];
const uploads = {
  method: '/zako.v1.transport.Transport/Upload',
  messages: [
    encode(UploadRequestSchema, { payload: { case: 'metadata', value: { digest: digestOf(uploaded) } } }),
    encode(UploadRequestSchema, { payload: { case: 'chunk', value: uploaded } }),
  ],
  code: status.ALREADY_EXISTS,
};
const workloads = [
  { name: 'refused uploads', ...uploads, count: 2048, concurrency: 16 },
  { name: 'refused uploads that use all streams', ...uploads, count: 2048, concurrency: 512 },
  {
    name: 'misses',
    method: '/cairn.v1.FileService/GetFile',
    messages: [encode(GetFileRequestSchema, { name: 'absent' })],
    code: status.NOT_FOUND,
    count: 12_800,
    concurrency: 64,
  },
];

async function runProgram(program: string, args: readonly string[], plan: Plan): Promise<Outcome> {
  const path = join(await testDirectory(), 'plan.json');
  await writeFile(path, JSON.stringify(plan));
  return JSON.parse((await run(program, [...args, path])).stdout);
}

async function runGrpcJs({ address, method, count, concurrency, ...plan }: Plan): Promise<Outcome> {
  const client = new Client(address, credentials.createInsecure());
  onTestFinished(() => client.close());
  const asBytes = (bytes: Buffer) => bytes;
  const [request, ...messages] = [plan.download, ...plan.messages].map((text) => Buffer.from(text, 'base64'));
  const download = client.makeServerStreamRequest('/zako.v1.transport.Transport/Download', asBytes, asBytes, request!);
  const ended = new Promise<number>((resolve) =>
    download.on('error', () => {}).on('status', ({ code }) => resolve(code)),
  );
  await once(download, 'data');
  download.pause();
  const call = (done: (error: ServiceError | null) => void) => {
    if (messages.length === 1) return client.makeUnaryRequest(method, asBytes, asBytes, messages[0]!, done);
    const stream = client.makeClientStreamRequest(method, asBytes, asBytes, done);
    for (const message of messages) stream.write(message);
    return stream.end();
  };
  const calls: Outcome['calls'] = {};
  const repeat = async () => {
    for (let left = count / concurrency; left > 0; left--) {
      const code = (await new Promise<ServiceError | null>(call))?.code ?? status.OK;
      calls[code] = (calls[code] ?? 0) + 1;
    }
  };
  await Promise.all(Array.from({ length: concurrency }, repeat));
  download.resume();
  return { calls, download: String(await ended) };
}

const libraries: readonly { name: string; needs: string; follow: (plan: Plan) => Promise<Outcome> }[] = [
  {
    name: 'grpc-go',
    needs: 'go',
    follow: async (plan) => runProgram(await goProgram('many-calls', './many-calls'), [], plan),
  },
  {
    name: 'grpcio',
    needs: pythonCommand,
    follow: async (plan) => runProgram(await pythonProgram(), [join(clientsDirectory, 'python/many_calls.py')], plan),
  },
  { name: 'grpc-js', needs: 'node', follow: runGrpcJs },
];

/** Returns the address of a server that has both blobs. Its clock is slow, so a busy machine reaches the call rate of an idle one. */
async function startServer(flags: readonly string[]): Promise<string> {
  const directory = await testDirectory();
  const preload = join(directory, 'slow-clock.cjs');
  await writeFile(preload, 'const now = performance.now.bind(performance); performance.now = () => now() / 100;');
  const env = { NODE_OPTIONS: `--require ${preload}` };
  const server = await startCairnServer(['--data', join(directory, 'data'), ...flags], { env, ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  for (const body of [uploaded, downloaded])
    expect((await fetch(`${server.url}/blobs`, { method: 'POST', body })).ok).toBe(true);
  return new URL(server.url).host;
}

for (const { name, needs, follow } of libraries) {
  describeWith(name, needs, installed(needs), () => {
    describe.each(['--workers 0', '--workers 1', '--workers 0 --http2 node'])('with %s', (flags) => {
      // Node counts a closed stream for another turn, and then rejects a few calls of a client that uses all streams.
      const own = workloads.filter(
        ({ concurrency }) => !flags.endsWith('node') || concurrency < connectionLimits.streamsPerSessionCountMax,
      );
      it.each(own)('gets the status of $count $name', { timeout: 600_000 }, async ({ code, ...workload }) => {
        const address = await startServer(flags.split(' '));
        const download = encode(DownloadRequestSchema, { metadata: { digest: digestOf(downloaded) } });
        const outcome = await follow({ address, download, ...workload });
        expect(outcome).toEqual({ calls: { [code]: workload.count }, download: String(status.OK) });
      });
    });
  });
}

// The calls with which Bazel stores an action that has one output, and takes it from the cache.

import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { onTestFinished } from 'vitest';
import { ActionCache } from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { TeamCaller } from '../access/teams.js';

const messageBytes = 16_384;

function digestOf(bytes: Uint8Array) {
  return { hash: createHash('sha256').update(bytes).digest('hex'), sizeBytes: BigInt(bytes.length) };
}

type RemoteDigest = ReturnType<typeof digestOf>;

/** Uses one connection, until the end of the test. */
export function bazelCalls(url: string) {
  const caller = new TeamCaller(url, undefined);
  onTestFinished(() => caller.close());
  const [blobs, results] = [caller.rpc(ByteStream), caller.rpc(ActionCache)];
  return {
    async write(bytes: Uint8Array): Promise<RemoteDigest> {
      const digest = digestOf(bytes);
      const resourceName = `uploads/${randomUUID()}/blobs/${digest.hash}/${bytes.length}`;
      async function* messages() {
        for (let at = 0; at < bytes.length; at += messageBytes) {
          const end = at + messageBytes;
          yield {
            resourceName,
            writeOffset: BigInt(at),
            data: bytes.subarray(at, end),
            finishWrite: end >= bytes.length,
          };
        }
      }
      await blobs.write(messages());
      return digest;
    },
    async read({ hash, sizeBytes }: RemoteDigest): Promise<Buffer> {
      const pieces: Uint8Array[] = [];
      for await (const { data } of blobs.read({ resourceName: `blobs/${hash}/${sizeBytes}` })) pieces.push(data);
      return Buffer.concat(pieces);
    },
    /** Returns the digest of a new action. */
    async updateResult(digest: RemoteDigest): Promise<RemoteDigest> {
      const actionDigest = digestOf(randomBytes(16));
      const outputFiles = [{ path: actionDigest.hash, digest }];
      await results.updateActionResult({ actionDigest, actionResult: { outputFiles } });
      return actionDigest;
    },
    /** Returns the digest of the output. */
    async getResult(actionDigest: RemoteDigest): Promise<RemoteDigest> {
      return (await results.getActionResult({ actionDigest })).outputFiles[0]!.digest!;
    },
  };
}

/** Stores actions and HTTP cache values through one server. Returns the sizes that a reader does not serve intact. */
export async function findUncached(writer: string, readers: readonly string[]): Promise<number[]> {
  const [writing, reading] = [bazelCalls(writer), readers.map(bazelCalls)];
  const check = async (size: number) => {
    const [output, value, path] = [randomBytes(size), randomBytes(size), `/cache/test/${randomUUID()}`];
    const action = await writing.updateResult(await writing.write(output));
    await fetch(writer + path, { method: 'PUT', body: value });
    for (const [at, calls] of reading.entries()) {
      if (!output.equals(await calls.read(await calls.getResult(action)))) return [size];
      if (!value.equals(Buffer.from(await (await fetch(readers[at] + path)).arrayBuffer()))) return [size];
    }
    return [];
  };
  return (await Promise.all([100, 101, 100_000, 1_500_000].map(check))).flat();
}

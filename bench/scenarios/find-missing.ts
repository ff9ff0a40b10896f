// Unary find-missing calls of 4,096 digests, as a build sends them: Cairn's FindMissing and bazel-remote's
// FindMissingBlobs, whose digests are hex SHA-256. Half of the blobs are stored.

import { createHash, randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { BatchWriteRequestSchema, FindMissingRequestSchema } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { Scenario, Subject } from '../harness.js';
import { envelope } from '../http2-client.js';
import { http2Load } from '../load.js';
import { type BazelRemote, overGrpc } from '../peers/bazel-remote.js';
import {
  batchUpdateBlobs,
  batchUpdateMessage,
  findMissingBlobs,
  findMissingMessage,
} from '../peers/remote-execution.js';
import { closeAll, type ServerProcess } from '../processes.js';
import { missingPrograms } from '../programs.js';

const digestsPerCall = 4096;
const blobBytes = 64;
const width = 4;

interface Servers {
  readonly cairn: ServerProcess;
  readonly bazelRemote: BazelRemote | undefined;
}

/** Closing the scenario closes the servers. */
export async function findMissing(
  directory: string,
  calls: number,
  { cairn, bazelRemote }: Servers,
): Promise<Omit<Scenario, 'title'>> {
  const all = Array.from({ length: digestsPerCall }, () => {
    const data = randomBytes(blobBytes);
    const sha256 = createHash('sha256').update(data).digest('hex');
    return { data, size: blobBytes, sha256, digest: encodeDigest(digestBlob(data)) };
  });
  const stored = all.filter((_, i) => i % 2 === 0);
  const body = join(directory, 'stored');
  const items = stored.map(({ digest, data }) => ({ digest, data }));
  await writeFile(body, envelope(toBinary(BatchWriteRequestSchema, create(BatchWriteRequestSchema, { items }))));
  await http2Load({ url: cairn.url, path: '/cairn.v1.BlobService/BatchWrite', body, calls: 1, width: 1 });
  if (bazelRemote) {
    await writeFile(body, batchUpdateMessage(stored));
    await http2Load({ url: bazelRemote.grpcUrl, path: batchUpdateBlobs, body, calls: 1, width: 1 });
  }

  const ask = async (name: string, server: ServerProcess, path: string, message: Uint8Array): Promise<Subject> => {
    const requestPath = join(directory, name);
    await writeFile(requestPath, message);
    return {
      name,
      server,
      async run() {
        const received = await http2Load({ url: server.url, path, body: requestPath, calls, width });
        const expected = (calls * message.length) / 2;
        if (Math.abs(received - expected) > expected / 50) throw new Error(`${name}: got ${received} bytes`);
        return calls * digestsPerCall;
      },
    };
  };
  const digests = all.map(({ digest }) => digest);
  const request = envelope(toBinary(FindMissingRequestSchema, create(FindMissingRequestSchema, { digests })));
  const ours = await ask('FindMissing over gRPC', cairn, '/cairn.v1.BlobService/FindMissing', request);
  const theirs =
    bazelRemote &&
    (await ask('bazel-remote, FindMissingBlobs', overGrpc(bazelRemote), findMissingBlobs, findMissingMessage(all)));
  return {
    unit: 'digests',
    baselineCount: 1,
    missing: missingPrograms(['bazel-remote']),
    subjects: [...(theirs ? [theirs] : []), ours],
    close: () => closeAll([cairn, bazelRemote]),
  };
}

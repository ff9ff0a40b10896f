// NegotiateBlobs throughput: one stream, two messages in flight, 8,192 digests per message, half of them missing. The
// baseline calls the store directly in this process.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { type Digest, toDigest, toHash } from '../../src/base/digest.js';
import { transportOver } from '../../src/client/grpc/connect-transport.js';
import { openNodeTransport } from '../../src/client/node-transport.js';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { NegotiateBlobsRequestSchema } from '../../src/gen/zako/v1/cas/cas_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { concurrently, type Scenario } from '../harness.js';
import { envelope, exchange, grpcHeaders, openSession } from '../http2-client.js';
import { openBenchStore } from '../local-store.js';
import { openCairn } from '../servers.js';

const digestsPerMessage = 8192;
const blobBytes = 64;
const blobsPerBatch = 4096;

export async function negotiations(directory: string, blobCount: number, messageCount: number): Promise<Scenario> {
  const store = await openBenchStore(join(directory, 'local-negotiate'));
  const server = await openCairn(join(directory, 'served-negotiate'));
  const transport = openNodeTransport(server.url);
  const service = createClient(BlobService, transportOver(transport));

  const present: Digest[] = [];
  await concurrently(2, Math.ceil(blobCount / blobsPerBatch), async () => {
    const blobs = Array.from({ length: blobsPerBatch }, () => randomBytes(blobBytes));
    const digests = blobs.map((bytes) => digestBlob(bytes));
    await service.batchWrite({ items: blobs.map((data, i) => ({ digest: encodeDigest(digests[i]!), data })) });
    await Promise.all(blobs.map((bytes) => store.write(bytes)));
    present.push(...digests);
  });
  transport.close();

  const requests = Array.from({ length: messageCount }, (_, message) =>
    Array.from({ length: digestsPerMessage }, (_, i) =>
      i % 2 === 0
        ? present[(message * digestsPerMessage + i) % present.length]!
        : toDigest(toHash(randomBytes(32)), blobBytes),
    ),
  );
  const messages = requests.map((digests) => {
    const request = create(NegotiateBlobsRequestSchema, { blobDigests: digests.map(encodeDigest) });
    return envelope(toBinary(NegotiateBlobsRequestSchema, request));
  });
  const session = await openSession(server.url);
  const asked = messageCount * digestsPerMessage;
  return {
    title: `Negotiate: ${present.length.toLocaleString('en-US')} blobs stored, half of the requested digests present`,
    about: 'The client is this process, with one stream of HTTP/2. Nothing is read from the disk.',
    unit: 'digests',
    baselineCount: 1,
    subjects: [
      {
        name: 'LocalStore.stat',
        run: async () => {
          for (const digests of requests) await store.stat(digests.map(({ hash }) => hash));
          return asked;
        },
      },
      {
        name: 'NegotiateBlobs over gRPC, one stream',
        server,
        run: async () => {
          const path = '/zako.v1.cas.ContentAddressableStorage/NegotiateBlobs';
          await exchange(session, grpcHeaders(path), messages);
          return asked;
        },
      },
    ],
    close: async () => {
      session.close();
      await server.close();
      await store.close();
    },
  };
}

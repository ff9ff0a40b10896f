// Durable writes of small blobs from 16 concurrent writers. The baseline writes and syncs one file per blob.

import { randomBytes } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { hashHex } from '../../src/base/digest.js';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { BatchWriteRequestSchema, BatchWriteResponseSchema } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { UploadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob, hashBytes } from '../../src/lib/blake3/hasher.js';
import { concurrently, type Scenario } from '../harness.js';
import { envelope, exchange, grpcHeaders, openSession } from '../http2-client.js';
import { openBenchStore } from '../local-store.js';
import { openCairn } from '../servers.js';
import { writeSynced } from '../synced-file.js';

const blobBytes = 4096;
const writers = 16;
const blobsPerBatch = 64;

export async function smallWrites(directory: string, blobCount: number): Promise<Scenario> {
  const store = await openBenchStore(join(directory, 'local'));
  const server = await openCairn(join(directory, 'served'));
  const session = await openSession(server.url);
  const files = join(directory, 'files');
  await mkdir(files);

  // Each run gets new blobs, since duplicates would cost nothing.
  let blobs: Uint8Array[] = [];
  const prepare = async () => {
    const bytes = randomBytes(blobBytes * blobCount);
    blobs = Array.from({ length: blobCount }, (_, i) => bytes.subarray(i * blobBytes, (i + 1) * blobBytes));
  };
  // Encode the requests in advance, so that the client is not measured.
  let requests: Uint8Array[][] = [];
  const prepareBatches = async () => {
    await prepare();
    requests = Array.from({ length: blobCount / blobsPerBatch }, (_, i) => {
      return [batchWriteRequest(blobs.slice(i * blobsPerBatch, (i + 1) * blobsPerBatch))];
    });
  };
  const prepareUploads = async () => {
    await prepare();
    requests = blobs.map((blob) => [uploadRequest(blob)]);
  };

  const writeFile = (index: number) => writeSynced(files, hashHex(hashBytes(blobs[index]!)), blobs[index]!);
  const writeBatch = async (index: number) => {
    const responseBytes = await exchange(session, grpcHeaders('/cairn.v1.BlobService/BatchWrite'), requests[index]);
    if (responseBytes !== successResponseBytes) throw new Error('a blob of a batch was not stored');
  };
  const uploadOne = async (index: number) => {
    await exchange(session, grpcHeaders('/zako.v1.transport.Transport/Upload'), requests[index]);
  };
  const times = (count: number, task: (index: number) => Promise<void>) => async () => {
    await concurrently(writers, count, task);
    return blobCount;
  };

  return {
    title: `Small blobs: durable writes of ${blobBytes} bytes, ${writers} in flight`,
    about: `The client is this process, over HTTP/2; it encodes its requests in advance. Every subject acknowledges a blob once it is synced; Cairn uses group commit on its log.`,
    unit: 'blobs',
    baselineCount: 1,
    subjects: [
      { name: 'one synced file for each blob, with its directory', prepare, run: times(blobCount, writeFile) },
      {
        name: 'LocalStore.write',
        prepare,
        run: times(blobCount, async (index) => void (await store.write(blobs[index]!))),
      },
      {
        name: `BatchWrite over gRPC, ${blobsPerBatch} blobs a call`,
        server,
        budget: 5,
        prepare: prepareBatches,
        run: times(blobCount / blobsPerBatch, writeBatch),
      },
      { name: 'Upload over gRPC, one blob a call', server, prepare: prepareUploads, run: times(blobCount, uploadOne) },
    ],
    close: async () => {
      session.close();
      await server.close();
      await store.close();
    },
  };
}

function batchWriteRequest(blobs: readonly Uint8Array[]): Uint8Array {
  const items = blobs.map((data) => ({ digest: encodeDigest(digestBlob(data)), data }));
  return envelope(toBinary(BatchWriteRequestSchema, create(BatchWriteRequestSchema, { items })));
}

/** The response length if every blob of a batch is new and stored. Any other outcome is longer. */
const successResponseBytes = envelope(
  toBinary(
    BatchWriteResponseSchema,
    create(BatchWriteResponseSchema, {
      items: Array.from({ length: blobsPerBatch }, () => {
        return { digest: encodeDigest(digestBlob(new Uint8Array(blobBytes))), status: {} };
      }),
    }),
  ),
).length;

/** Both messages of an Upload. */
function uploadRequest(chunk: Uint8Array): Uint8Array {
  const metadata = { digest: encodeDigest(digestBlob(chunk)) };
  const messages = [
    create(UploadRequestSchema, { payload: { case: 'metadata', value: metadata } }),
    create(UploadRequestSchema, { payload: { case: 'chunk', value: chunk } }),
  ];
  return Buffer.concat(messages.map((message) => envelope(toBinary(UploadRequestSchema, message))));
}

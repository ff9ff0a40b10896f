// Small gRPC downloads, one call each: the RPC fast path, the generic handler, bazel-remote's ByteStream, and a bare
// `node:http2` server that reads and frames 4 KiB of a file.

import { createHash, randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { hashHex } from '../../src/base/digest.js';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { DownloadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { Scenario, Subject } from '../harness.js';
import { envelope } from '../http2-client.js';
import { http2Load, put } from '../load.js';
import { spawnBazelRemote } from '../peers/bazel-remote.js';
import { byteStreamRead, readMessage } from '../peers/remote-execution.js';
import { closeAll, type ServerProcess, spawnBareServer } from '../processes.js';
import { missingPrograms } from '../programs.js';
import { byDefault, defaultThreads, openCairn } from '../servers.js';
import { grpcClient, stockName } from './grpc-streams.js';

const blobBytes = 4096;
const method = '/zako.v1.transport.Transport/Download';
const theirName = 'bazel-remote, ByteStream.Read';

/** The generic handler gets a fifth of the calls, so that its runs take about as long as the others. */
export async function smallDownloads(directory: string, calls: number): Promise<Scenario> {
  const bytes = randomBytes(blobBytes);
  const file = join(directory, 'blob');
  await writeFile(file, bytes);
  const bare = await spawnBareServer(file);
  const fastPath = await openCairn(join(directory, 'fast-path'));
  const withWorkers = await openCairn(join(directory, 'by-default'), defaultThreads);
  const stock = await openCairn(join(directory, 'stock'), '--no-fast-path');
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'));
  const digest = digestBlob(bytes);
  const sha256 = createHash('sha256').update(bytes).digest('hex');
  for (const { url } of [fastPath, withWorkers, stock]) await put(`${url}/blobs/${hashHex(digest.hash)}`, bytes);
  if (bazelRemote) await put(`${bazelRemote.url}/cas/${sha256}`, bytes);

  const request = create(DownloadRequestSchema, { metadata: { digest: encodeDigest(digest) } });
  const encodedRequest = join(directory, 'request');
  await writeFile(encodedRequest, envelope(toBinary(DownloadRequestSchema, request)));
  const theirRequest = join(directory, 'their-request');
  await writeFile(theirRequest, readMessage({ sha256, size: blobBytes }));
  const calling = (name: string, server: ServerProcess, path: string, body: string, count = calls): Subject => ({
    name,
    server,
    async run() {
      const received = await http2Load({ url: server.url, path, body, calls: count, width: 64 });
      if (received < count * blobBytes) throw new Error(`${name}: got ${received} bytes`);
      return count;
    },
  });
  return {
    title: 'Small downloads over gRPC: 4 KiB each, 64 in flight',
    about: `Repeated reads of one blob, from the page cache; 4 connections. ${grpcClient}.`,
    unit: 'downloads',
    baselineCount: 1,
    missing: missingPrograms(['bazel-remote']),
    subjects: [
      calling('bare node:http2, framed by hand', bare, method, encodedRequest),
      calling(stockName, stock, method, encodedRequest, Math.ceil(calls / 5)),
      {
        ...calling('Download over gRPC, one thread', fastPath, method, encodedRequest),
        budget: 0.7,
      },
      {
        ...calling(`Download over gRPC, ${byDefault}`, withWorkers, method, encodedRequest),
        ...(bazelRemote && { atLeast: { [theirName]: 1 }, cpuAtLeast: { [theirName]: 1.5 } }),
      },
      ...(bazelRemote
        ? [calling(theirName, { ...bazelRemote, url: bazelRemote.grpcUrl }, byteStreamRead, theirRequest)]
        : []),
    ],
    close: () => closeAll([bare, fastPath, withWorkers, stock, bazelRemote]),
  };
}

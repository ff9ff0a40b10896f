// Downloads and uploads one large blob on one gRPC stream: the RPC fast path, the generic handler and bazel-remote's
// ByteStream. The download baseline is a bare `node:http2` server that sends a file unverified. The upload baseline is
// the slower of that server discarding the bytes and a plain synced write.

import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { DownloadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { type BigBlob, makeBigBlob, uploadMessages, writeDurably } from '../big-blob.js';
import type { Scenario, Subject } from '../harness.js';
import { envelope } from '../http2-client.js';
import { http2Load } from '../load.js';
import { bazelRemoteDurability, overGrpc, spawnBazelRemote } from '../peers/bazel-remote.js';
import { byteStreamRead, byteStreamWrite, readMessage, writeMessages } from '../peers/remote-execution.js';
import { closeAll, type ServerProcess, spawnBareServer } from '../processes.js';
import { missingPrograms } from '../programs.js';
import { openCairn } from '../servers.js';

const service = '/zako.v1.transport.Transport';
export const stockName = 'the generic handler (--no-fast-path)';
export const grpcClient = 'The client is h2load, or this process if h2load is missing';

export async function downloads(directory: string, mebibytes: number): Promise<Scenario> {
  const blob = makeBigBlob(mebibytes);
  const file = join(directory, 'blob');
  await writeDurably(file, blob.pieces);
  const bare = await spawnBareServer(file);
  const fastPath = await openCairn(join(directory, 'fast-path'));
  const stock = await openCairn(join(directory, 'stock'), '--no-fast-path');
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'));
  const body = join(directory, 'body');
  await writeDurably(body, uploadMessages(blob));
  for (const { url } of [fastPath, stock]) await call(url, `${service}/Upload`, body);
  if (bazelRemote) {
    await writeDurably(body, writeMessages(blob, blob.pieces));
    await call(bazelRemote.grpcUrl, byteStreamWrite, body);
  }

  const ask = async (name: string, server: ServerProcess, path: string, message?: Uint8Array): Promise<Subject> => {
    const encodedRequest = message && join(directory, `request-${name}`);
    if (encodedRequest) await writeDurably(encodedRequest, [message]);
    return {
      name,
      server,
      async run() {
        const received = await http2Load({
          url: server.url,
          path,
          calls: 1,
          width: 1,
          ...(encodedRequest && { body: encodedRequest }),
        });
        if (received < blob.size) throw new Error(`${name}: got ${received} bytes of ${blob.size}`);
        return mebibytes;
      },
    };
  };
  const request = create(DownloadRequestSchema, { metadata: { digest: encodeDigest(blob.digest) } });
  const encodedRequest = envelope(toBinary(DownloadRequestSchema, request));
  const download = await ask('Download over gRPC', fastPath, `${service}/Download`, encodedRequest);
  return {
    title: `Download: one stream of ${mebibytes.toLocaleString('en-US')} MiB`,
    about: `From the page cache, one stream of HTTP/2. ${grpcClient}. Cairn verifies the bytes as it reads them; the others do not.`,
    unit: 'MiB',
    baselineCount: 1,
    missing: missingPrograms(['bazel-remote']),
    subjects: [
      await ask('bare node:http2, positioned reads of 256 KiB', bare, '/'),
      await ask(stockName, stock, `${service}/Download`, encodedRequest),
      { ...download, budget: 0.7 },
      { ...(await ask('GET over HTTP/2', fastPath, blob.path)), budget: 0.7 },
      ...(bazelRemote
        ? [await ask('bazel-remote, ByteStream.Read', overGrpc(bazelRemote), byteStreamRead, readMessage(blob))]
        : []),
    ],
    close: () => closeAll([bare, fastPath, stock, bazelRemote]),
  };
}

export async function uploads(directory: string, mebibytes: number): Promise<Scenario> {
  const bare = await spawnBareServer(process.execPath);
  const fastPath = await openCairn(join(directory, 'fast-path'));
  const stock = await openCairn(join(directory, 'stock'), '--no-fast-path');
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'));
  const body = join(directory, 'body');
  let blob: BigBlob;
  const upload = (
    name: string,
    server: ServerProcess,
    path: string,
    messages: () => Uint8Array[] = () => uploadMessages(blob),
  ) => ({
    name,
    server,
    async prepare() {
      blob = makeBigBlob(mebibytes);
      await writeDurably(body, messages());
    },
    async run() {
      await call(server.url, path, body);
      return mebibytes;
    },
  });
  return {
    title: `Upload: one stream of ${mebibytes} MiB, hashed and durable`,
    about: `A new blob, one stream of HTTP/2. ${grpcClient}. Cairn hashes with BLAKE3 and acknowledges once the file, directory and record are synced; ${bazelRemoteDurability}.`,
    unit: 'MiB',
    baselineCount: 2,
    missing: missingPrograms(['bazel-remote']),
    subjects: [
      upload('bare node:http2, bytes discarded', bare, '/'),
      plainWrite(join(directory, 'plain'), mebibytes),
      upload(stockName, stock, `${service}/Upload`),
      { ...upload('Upload over gRPC', fastPath, `${service}/Upload`), budget: 0.5 },
      ...(bazelRemote
        ? [
            upload('bazel-remote, ByteStream.Write', overGrpc(bazelRemote), byteStreamWrite, () =>
              writeMessages(blob, blob.pieces),
            ),
          ]
        : []),
    ],
    close: () => closeAll([bare, fastPath, stock, bazelRemote]),
  };
}

/**
 * The upload baseline without network or hashing. Like a store, each run writes a new file; an old one would be cached.
 */
export function plainWrite(path: string, mebibytes: number): Subject {
  let files = 0;
  const piece = makeBigBlob(1).pieces[0]!;
  const pieces = Array.from({ length: mebibytes }, () => piece);
  return {
    name: 'plain write and fdatasync',
    async run() {
      await writeDurably(`${path}-${++files}`, pieces);
      return mebibytes;
    },
  };
}

/** Makes one call with this body. An empty response means that the call failed. */
async function call(url: string, path: string, body: string): Promise<void> {
  const received = await http2Load({ url, path, body, calls: 1, width: 1 });
  if (received === 0 && path !== '/') throw new Error(`${path} failed`);
}

// Google's unmodified gRPC-Web client in text mode.

import { create, type DescMessage, fromBinary, type MessageShape, toBinary } from '@bufbuild/protobuf';
import { GrpcWebClientBase, MethodDescriptor } from 'grpc-web';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { BlobService } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { Transport } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { freshBlob } from '../../conformance/wire-blobs.js';
import { XmlHttpRequest } from '../../support/protocols/xml-http-request.js';
import { type Served, serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const client = new GrpcWebClientBase({ format: 'text' });
const blob = freshBlob(1_500_000);
let served: Served;

beforeAll(async () => {
  vi.stubGlobal('XMLHttpRequest', XmlHttpRequest);
  const store = new MemoryStore();
  await store.write(blob.bytes);
  served = await serve(store);
});
afterAll(async () => {
  vi.unstubAllGlobals();
  await served.server.close();
});

/** Builds a descriptor as that client's generator does. */
function descriptor<I extends DescMessage, O extends DescMessage>(
  method: { name: string; parent: { typeName: string }; input: I; output: O },
  type: 'unary' | 'server_streaming',
) {
  const path = `/${method.parent.typeName}/${method.name}`;
  const encode = (message: MessageShape<I>) => toBinary(method.input, message);
  const decode = (bytes: Uint8Array) => fromBinary(method.output, bytes);
  // The client never uses these classes.
  const [input, output] = [Object, Object] as unknown as [new () => MessageShape<I>, new () => MessageShape<O>];
  const described = new MethodDescriptor(path, type, input, output, encode, decode);
  return { url: `${served.url}${path}`, described };
}

it('calls', async () => {
  const { findMissing } = BlobService.method;
  const { url, described } = descriptor(findMissing, 'unary');
  const unknown = freshBlob(10).message;
  const request = create(findMissing.input, { digests: [blob.message, unknown] });
  const { missing } = await client.unaryCall(url, request, {}, described);
  expect(missing.map(({ sizeBytes }) => sizeBytes)).toEqual([10n]);
});

it('reads a stream', async () => {
  const { download } = Transport.method;
  const { url, described } = descriptor(download, 'server_streaming');
  const request = create(download.input, { metadata: { digest: blob.message } });
  const pieces: Uint8Array[] = [];
  await new Promise<void>((resolve, reject) => {
    const stream = client.serverStreaming(url, request, {}, described);
    stream.on('data', ({ data }) => void pieces.push(data));
    stream.on('error', reject);
    stream.on('end', resolve);
  });
  expect(pieces.length).toBeGreaterThan(1);
  expect(Buffer.concat(pieces).equals(blob.bytes)).toBe(true);
});

it.each(['unary', 'server_streaming'] as const)('receives the error of a %s call', async (type) => {
  const { download } = Transport.method;
  const { url, described } = descriptor(download, type);
  const request = create(download.input, { metadata: { digest: freshBlob(10).message } });
  const error = await new Promise((resolve) => {
    if (type === 'unary') client.rpcCall(url, request, {}, described, resolve);
    else client.serverStreaming(url, request, {}, described).on('error', resolve);
  });
  expect(error).toMatchObject({ code: 5, message: expect.stringContaining('blake3:') });
});

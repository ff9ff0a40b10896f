// One download for each route and RPC that sends content, with the bytes that it must deliver.

import { createHash } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import {
  create,
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { hashHex } from '../../../src/base/digest.js';
import { envelopeHeadBytes, envelopeOf } from '../../../src/base/network/envelope.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { BlobService } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { DeltaService } from '../../../src/gen/cairn/v1/delta_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { StorageService } from '../../../src/gen/hugo/v1/storage/storage_pb.js';
import { Transport } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { decompress } from '../../../src/lib/zstd/zstd.js';
import { sliceOf } from '../content/slices.js';
import { uploadTree } from '../content/upload-tree.js';
import { ask } from './http-client.js';

export interface Download {
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Makes the request a POST. */
  readonly body?: Uint8Array;
  /** Takes the content out of the response's body. */
  readonly decode?: (body: Buffer) => Uint8Array;
  readonly want: Uint8Array;
}

/** Stores `bytes`, 1 to 3 MB, in every way. The server needs all gateways, and `id` distinguishes the names. */
export async function storeForDownloads(
  client: CairnClient,
  url: string,
  id: number,
  bytes: Uint8Array,
): Promise<Download[]> {
  const sha256 = createHash('sha256').update(bytes).digest('hex');
  const { digest } = await client.put(bytes);
  const small = bytes.subarray(0, 9000);
  const tree = await uploadTree(client, { a: bytes });
  const { file_id: fileId } = await (await client.files()).upload(`${id}/a`, bytes);
  const link = await (await client.access()).createLink({ file: `${id}/a` });
  await (await client.blocks()).write(id, bytes);
  const uploaded = [
    `/cache/any/${id}`,
    `/cas/${sha256}`,
    `/v8/artifacts/${id}?slug=a`,
    `/v1/cache/${id}`,
    `/streams/${id}`,
  ];
  for (const path of uploaded) await ask('h1', url + path, { method: 'PUT', body: bytes });

  const [blob, file] = [`/blobs/${hashHex(digest.hash)}`, `/files/${id}/a`];
  const plain = [blob, file, `/api/v1/files/${fileId}`, `/trees/${tree}/a`, new URL(link.url).pathname, ...uploaded];
  const wireDigest = { blake3: digest.hash, sizeBytes: BigInt(bytes.length) };
  const transport = call(Transport.method.download, { metadata: { digest: wireDigest } }, dataOf);
  const whole: Omit<Download, 'want'>[] = [
    ...plain.map((path) => ({ path })),
    ...[`/trees/${tree}.tar`, `/api/v1/folders/archive?prefix=${id}/`].map((path) => ({
      path,
      decode: (tar: Buffer) => tar.subarray(512, 512 + bytes.length),
    })),
    ...[blob, file].map((path) => ({
      path,
      headers: { 'accept-encoding': 'zstd' },
      decode: (frames: Buffer) => decompress(frames, bytes.length),
    })),
    { path: file, headers: { 'accept-encoding': 'gzip, identity;q=0.5' }, decode: gunzipSync },
    {
      path: '/api/v1/files/batch/download',
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(JSON.stringify({ file_ids: [fileId] })),
      decode: joinParts,
    },
    transport,
    inBase64(transport),
    call(BlobService.method.batchRead, { digests: [wireDigest] }, ({ items }) => items[0]!.data),
    call(ByteStream.method.read, { resourceName: `blobs/${sha256}/${bytes.length}` }, dataOf),
    call(TierService.method.readValue, { blake3: digest.hash, end: wireDigest.sizeBytes }, dataOf),
    call(StorageService.method.streamRead, { ino: BigInt(id) }, ({ block }) => block!.data),
    call(
      DeltaService.method.readRanges,
      { content: { kind: { case: 'blob', value: digest.hash } }, ranges: [{ length: wireDigest.sizeBytes }] },
      dataOf,
    ),
  ];
  const slice = await sliceOf(bytes, { start: 0 });
  return [
    ...whole.map((download) => ({ ...download, want: bytes })),
    ...[blob, file, `${file}?version=1`].flatMap((path) => rangesOf(path, bytes)),
    { path: `/blobs/${hashHex((await client.put(small)).digest.hash)}`, want: small },
    { path: blob, headers: { accept: 'application/vnd.cairn.slice' }, want: slice },
    { ...call(BlobService.method.readSlice, { hash: digest.hash }, dataOf), want: slice },
  ];
}

function rangesOf(path: string, bytes: Uint8Array): Download[] {
  const many = Array.from({ length: 9 }, (_, i) => [100_000 * i, 100_000 * i + (i % 4 === 0 ? 70_000 : 2000)]);
  return [[[7, 50_000]], [[100_001, 999_000]], [[65_000, bytes.length - 1]], many].map((ranges) => ({
    path,
    headers: { range: `bytes=${ranges.map(([start, end]) => `${start}-${end! - 1}`)}` },
    want: Buffer.concat(ranges.map((range) => bytes.subarray(...range))),
    ...(ranges.length > 1 && { decode: joinParts }),
  }));
}

/** The contents of a multipart body, without their heads. */
function joinParts(body: Buffer): Buffer {
  const text = `\r\n${body.toString('latin1').trimStart()}`;
  const parts = text.split(text.slice(0, text.indexOf('\r\n', 2))).slice(1, -1);
  return Buffer.from(parts.map((part) => part.slice(part.indexOf('\r\n\r\n') + 4)).join(''), 'latin1');
}

const dataOf = ({ data }: { readonly data: Uint8Array }) => data;

type Call = Required<Omit<Download, 'want'>>;

/** A call in gRPC-Web, which both HTTP versions carry. */
function call<Input extends DescMessage, Output extends DescMessage>(
  { parent, name, input, output }: Pick<DescMethod, 'parent' | 'name'> & { input: Input; output: Output },
  request: MessageInitShape<Input>,
  contentOf: (response: MessageShape<Output>) => Uint8Array,
): Call {
  return {
    path: `/${parent.typeName}/${name}`,
    headers: { 'content-type': 'application/grpc-web+proto' },
    body: envelopeOf(toBinary(input, create(input, request))),
    decode(body) {
      const pieces: Uint8Array[] = [];
      for (let at = 0; body[at] === 0;) {
        const end = at + envelopeHeadBytes + body.readUInt32BE(at + 1);
        pieces.push(contentOf(fromBinary(output, body.subarray(at + envelopeHeadBytes, end))));
        at = end;
      }
      return Buffer.concat(pieces);
    },
  };
}

function inBase64({ path, body, decode }: Call): Call {
  return {
    path,
    headers: { 'content-type': 'application/grpc-web-text' },
    body: Buffer.from(Buffer.from(body).toString('base64')),
    decode: (text) =>
      decode(
        Buffer.concat(
          text
            .toString('latin1')
            .split('=')
            .map((piece) => Buffer.from(piece, 'base64')),
        ),
      ),
  };
}

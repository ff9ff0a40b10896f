// The server's CPU time for the same unary call by gRPC and by Connect, and for the calls of a page.

import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { create, toBinary, toJsonString } from '@bufbuild/protobuf';
import { connect } from '../../src/client/connect.js';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { BatchReadRequestSchema, BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { type Effort, measure, type Subject } from '../harness.js';
import { envelope } from '../http2-client.js';
import { http2Load } from '../load.js';
import { formatNumber } from '../report.js';
import { spawnSecuredCairn, withToken } from '../secured-cairn.js';
import { browserCalls, budgetOf } from './browser-calls.js';

const path = `/${BlobService.typeName}/BatchRead`;
const width = 16;
const comparisons = [
  { title: '4 KiB, binary', size: 4096, callsCount: 20_000, type: 'proto', ratioMax: 1.3 },
  { title: '1 MiB, binary', size: 2 ** 20, callsCount: 500, type: 'proto', ratioMax: 1.3 },
  { title: '1 MiB, JSON', size: 2 ** 20, callsCount: 500, type: 'json', ratioMax: 3 },
] as const;

/** `scale` is 1, or less for a quick run. */
export async function rpcProtocols(directory: string, scale: number, effort: Effort): Promise<string> {
  const server = await spawnSecuredCairn(join(directory, 'cairn'));
  const client = connect(server.url, { token: server.token });
  const rows: string[] = [];
  try {
    for (const { title, size, callsCount, type, ratioMax } of comparisons) {
      const { digest } = await client.put(randomBytes(size));
      const request = create(BatchReadRequestSchema, { digests: [encodeDigest(digest)] });
      const proto = toBinary(BatchReadRequestSchema, request);
      const bodies = { grpc: envelope(proto), proto, json: toJsonString(BatchReadRequestSchema, request) };
      const [body, calls] = [join(directory, 'request'), Math.ceil(scale * callsCount)];
      const subjectOf = (name: keyof typeof bodies): Subject => ({
        name,
        server,
        prepare: () => writeFile(body, bodies[name]),
        async run() {
          const headers = { ...server.headers, 'content-type': `application/${name}` };
          const received = await http2Load({ url: server.url, path, body, headers, calls, width });
          if (received < size * calls) throw new Error(`${title}: some calls failed`);
          return calls;
        },
      });
      const measurements = await measure({ subjects: [subjectOf('grpc'), subjectOf(type)] }, effort);
      const times = measurements.map(({ microseconds }) => microseconds);
      const ratio = times[1]! / times[0]!;
      const budget = budgetOf(ratio, ratioMax);
      rows.push(`| ${title} | ${times.map(formatNumber).join(' | ')} | ${ratio.toFixed(2)} | ${budget} |`);
    }
  } finally {
    client.close();
    await server.close();
  }
  return [
    '## Protocols: BatchRead of one blob by gRPC and by Connect',
    '',
    `The server runs ${withToken}. The client has ${width} calls in flight on one HTTP/2 connection. gRPC is binary in every row.`,
    '',
    '| µs of CPU time for each call | gRPC | Connect | ratio | budget |',
    '|---|---:|---:|---:|---|',
    ...rows,
    '',
    ...(await browserCalls(directory, scale, effort)),
  ].join('\n');
}

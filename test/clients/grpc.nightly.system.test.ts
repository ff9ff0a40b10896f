// The gRPC libraries of four languages each make one call that succeeds and two that fail, and must see the status and
// the error message. The client programs all take `ADDRESS METHOD REQUEST [AUTHORITY]`.

import { join } from 'node:path';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { FindMissingRequestSchema, FindMissingResponseSchema } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { freshBlob } from '../conformance/wire-blobs.js';
import { describeWith } from '../support/runner/shared.js';
import { type Served, serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import {
  clientsDirectory,
  goProgram,
  installed,
  pythonCommand,
  pythonProgram,
  run,
  rustProgram,
} from './toolchains.js';

interface Ended {
  readonly code: number;
  readonly response: Uint8Array;
  readonly message: string;
}

type Call = (method: string, request: Uint8Array, authority?: string) => Promise<Ended>;

const blob = freshBlob(10);
const request = toBinary(FindMissingRequestSchema, create(FindMissingRequestSchema, { digests: [blob.message] }));
let served: Served;

beforeAll(async () => {
  served = await serve(new MemoryStore());
});
afterAll(() => served.server.close());

/** Makes the call through an external program. */
async function callBy(program: string, args: readonly string[], ...[method, message, authority]: Parameters<Call>) {
  const call = [`127.0.0.1:${served.port}`, method, Buffer.from(message).toString('hex')];
  const { stdout } = await run(program, [...args, ...call, ...(authority === undefined ? [] : [authority])]);
  const [code, response = '', text = ''] = stdout.split('\n');
  return { code: Number(code), response: Buffer.from(response, 'hex'), message: text };
}

const libraries: readonly { name: string; needs: string; prepare: () => Promise<Call> }[] = [
  {
    name: 'grpcio',
    needs: pythonCommand,
    prepare: async () => {
      const python = await pythonProgram();
      return (...call) => callBy(python, [join(clientsDirectory, 'python/call.py')], ...call);
    },
  },
  {
    name: 'grpc-go',
    needs: 'go',
    prepare: async () => {
      const program = await goProgram('grpc-call', '.');
      return (...call) => callBy(program, [], ...call);
    },
  },
  {
    name: 'tonic',
    needs: 'cargo',
    prepare: async () => {
      const program = await rustProgram();
      return (...call) => callBy(program, [], ...call);
    },
  },
];

for (const { name, needs, prepare } of libraries) {
  describeWith(name, needs, installed(needs), () => {
    let call: Call;
    beforeAll(async () => {
      call = await prepare();
    });

    it('gets a response', async () => {
      const { code, response } = await call('/cairn.v1.BlobService/FindMissing', request);
      expect(code).toBe(0);
      const { missing } = fromBinary(FindMissingResponseSchema, response);
      expect(missing.map(({ blake3 }) => Buffer.from(blake3))).toEqual([Buffer.from(blob.message.blake3)]);
    });

    if (name === 'grpcio') {
      it('gets a response over a channel that lists several addresses', async () => {
        const address = `127.0.0.1:${served.port}`;
        const args = [`ipv4:${address},${address}`, '/cairn.v1.BlobService/FindMissing', ''];
        const { stdout } = await run(await pythonProgram(), [join(clientsDirectory, 'python/call.py'), ...args]);
        expect(stdout.trim()).toBe('0');
      });
    }

    it('gets the error for an unknown method', async () => {
      const { code, message } = await call('/cairn.v1.BlobService/Guess', request);
      expect(code).toBe(12);
      expect(message).toContain('unknown method cairn.v1.BlobService/Guess');
    });

    it('gets the error for a host that is not allowed', async () => {
      const { code, message } = await call('/cairn.v1.BlobService/FindMissing', request, 'elsewhere.example');
      expect(code).toBe(7);
      expect(message).toContain('elsewhere.example');
    });
  });
}

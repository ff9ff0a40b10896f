// Calls that are refused before they reach a method, as their clients see them.

import { once } from 'node:events';
import { type ClientHttp2Session, connect } from 'node:http2';
import { Code, ConnectError, createClient } from '@connectrpc/connect';
import { Client, credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MemberService } from '../../../../src/gen/cairn/v1/member_service_pb.js';
import { allProtocols } from '../../../conformance/wire-protocols.js';
import { type Served, serve } from '../../../support/servers/served.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';

let served: Served;
let session: ClientHttp2Session;
beforeAll(async () => {
  served = await serve(new MemoryStore());
  session = connect(served.url);
});
afterAll(async () => {
  session.destroy();
  await served.server.close();
});

describe.each(allProtocols)('$name', (protocol) => {
  it('gets the error for an unknown service in its own protocol', async () => {
    const { transport, close } = protocol.connect(served.url);
    const call = createClient(MemberService, transport).listMembers({});
    const error = await call.then(() => undefined, ConnectError.from);
    expect(error).toMatchObject({ code: Code.Unimplemented, rawMessage: expect.stringContaining('MemberService') });
    close();
  });
});

it.each(['application/grpc', 'application/grpc+json'])(
  'reports a foreign host to %s as Trailers-Only',
  async (contentType) => {
    const stream = session.request({
      ':method': 'POST',
      ':path': '/zako.v1.cas.ContentAddressableStorage/NegotiateBlobs',
      ':authority': 'elsewhere.example',
      'content-type': contentType,
      te: 'trailers',
    });
    stream.resume().end();
    const [headers] = await once(stream, 'response');
    expect(headers).toMatchObject({ ':status': 200, 'content-type': contentType });
    expect(headers).toMatchObject({ 'grpc-status': String(Code.PermissionDenied) });
  },
);

// Punctuation in the message arrives unescaped.
it.each([
  { wrong: 'a method', method: 'Guess', code: Code.Unimplemented, text: 'BlobService/Guess' },
  {
    wrong: 'a host',
    method: 'Stat',
    host: 'elsewhere.example',
    code: Code.PermissionDenied,
    text: 'elsewhere.example',
  },
  { wrong: 'a request on the fast path', method: 'FindMissing', code: Code.Internal, text: 'binary: ' },
  { wrong: 'a request beside it', method: 'List', code: Code.Internal, text: 'binary: ' },
])('reports $wrong that is invalid to grpc-js', async ({ method, host, code, text }) => {
  const client = new Client(`127.0.0.1:${served.port}`, credentials.createInsecure(), {
    ...(host !== undefined && { 'grpc.default_authority': host }),
  });
  const asBytes = (bytes: Buffer) => bytes;
  const call = new Promise((_, reject) => {
    client.makeUnaryRequest(`/cairn.v1.BlobService/${method}`, asBytes, asBytes, Buffer.from('0a01ff', 'hex'), reject);
  });
  await expect(call).rejects.toMatchObject({ code, details: expect.stringContaining(text) });
  client.close();
});

// The server under test of the Connect conformance suite, which starts it once per protocol and transport. It reads its
// configuration from standard input and writes its address to standard output. It uses Cairn's listener, dispatcher and
// one RPC handler with the suite's service. The arguments are the suite's compiled proto files, and `general` or `fast-path`.

import { readFileSync, readSync, writeSync } from 'node:fs';
import { create, createFileRegistry, fromBinary, type Message, toBinary } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import type { ConnectRouter } from '@connectrpc/connect';
import { unrestrictedPrincipal } from '../../../src/api/auth/principal.js';
import type { NodeRequest, NodeResponse } from '../../../src/api/common/request-listener.js';
import { createCors } from '../../../src/api/listener/cors.js';
import { createDispatcher } from '../../../src/api/listener/dispatcher.js';
import { loopbackOriginCheck } from '../../../src/api/listener/origin-check.js';
import { createProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { createTlsServer } from '../../../src/api/listener/tls-server.js';
import { methodRules, ordinaryMessage } from '../../../src/api/rpc/call/method-rules.js';
import { FastPath } from '../../../src/api/rpc/fast-path/fast-path.js';
import { rpcHandlers } from '../../../src/api/rpc/rpc-handler.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { testDeps } from '../../api/rpc/rpc-server.js';
import { conformanceService } from './conformance-service.js';
import { fastPathMethods } from './fast-path-methods.js';

interface ServerRequest extends Message {
  readonly useTls: boolean;
  readonly clientTlsCert: Uint8Array;
  readonly messageReceiveLimit: number;
  readonly serverCreds?: { readonly cert: Uint8Array; readonly key: Uint8Array };
}

const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(process.argv[2]!)));
const message = (name: string) => registry.getMessage(`connectrpc.conformance.v1.${name}`)!;

const wanted = fromBinary(message('ServerCompatRequest'), readInput(readInput(4).readUInt32BE())) as ServerRequest;
// The suite's methods use the default message size limit, which the suite configures.
Object.assign(ordinaryMessage, { bytesMax: wanted.messageReceiveLimit || protocolLimits.requestMessageBytesMax });

const { deps } = testDeps({ admit: () => unrestrictedPrincipal });
const descriptor = registry.getService('connectrpc.conformance.v1.ConformanceService')!;
// The handlers admit no method that has no row.
for (const { name } of descriptor.methods)
  (methodRules as Map<string, unknown>).set(`${descriptor.typeName}/${name}`, { need: 'read' });
const service = conformanceService(registry);
const fastPath = process.argv[3] === 'fast-path' ? new FastPath(deps, fastPathMethods(descriptor, service)) : undefined;
// A call that the fast path declines fails as unimplemented.
const register = (router: ConnectRouter) =>
  router.service(descriptor, fastPath ? {} : service, { jsonOptions: { registry } });
const clients = {
  rpc: rpcHandlers(deps, [{ descriptor, register }], fastPath),
  http: {
    router: { isForWorkers: () => false, paths: [] },
    handler: refuse,
    refuse,
    settled: async () => {},
    gets: { admits: () => false, serve: () => false },
  },
};
const front = createDispatcher({
  originCheck: loopbackOriginCheck({ allowedHosts: [], corsOrigins: [] }),
  cors: createCors([]),
  clients: () => clients,
  nodes: undefined,
  refuse,
  servesRpc: true,
  servesHttp: true,
  serving: deps.serving,
});
const tls = wanted.useTls ? tlsEnd(wanted) : undefined;
const { port } = await createProtocolListener({
  ...front,
  clock: deps.clock,
  budget: deps.budget,
  logger: deps.logger,
  tls,
}).listen({
  host: '127.0.0.1',
  port: 0,
});

const response = create(message('ServerCompatResponse'), {
  host: '127.0.0.1',
  port,
  ...(wanted.useTls && { pemCert: wanted.serverCreds!.cert }),
});
const bytes = toBinary(message('ServerCompatResponse'), response);
const length = Buffer.alloc(4);
length.writeUInt32BE(bytes.length);
writeSync(1, Buffer.concat([length, bytes]));

function refuse(_request: NodeRequest, response: NodeResponse): void {
  response.writeHead(404);
  response.end();
}

function tlsEnd({ serverCreds, clientTlsCert }: ServerRequest) {
  const { cert, key } = serverCreds!;
  const clientCa = clientTlsCert.length > 0 ? Buffer.from(clientTlsCert).toString() : undefined;
  return createTlsServer({ cert: Buffer.from(cert).toString(), key: Buffer.from(key).toString(), clientCa });
}

function readInput(byteCount: number): Buffer {
  const read = Buffer.alloc(byteCount);
  for (let at = 0; at < byteCount;) at += readSync(0, read, at, byteCount - at, null);
  return read;
}

// A mock of a running server of another release, as far as the release gate calls it.

import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { connectNodeAdapter } from '@connectrpc/connect-node';
import { onTestFinished } from 'vitest';
import { AgentService } from '../../../src/gen/cairn/v1/agent_service_pb.js';
import { startScriptedServer } from '../servers/scripted-server.js';

async function portOf(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Returns its URL. A replica names its release in `Describe`, and any other server in its OpenAPI document. */
export async function startMockRelease(version: string, isReplica = false): Promise<string> {
  const body = JSON.stringify({ info: { version } });
  const http = await startScriptedServer(({ path }) =>
    path === '/api/v1/openapi.json' && !isReplica ? { body } : { status: 404 },
  );
  onTestFinished(() => http.close());
  const rpc = connectNodeAdapter({
    routes: (router) => void router.service(AgentService, isReplica ? { describe: () => ({ version }) } : {}),
  });
  const [rpcPort, httpPort] = [await portOf(createHttp2Server(rpc)), Number(new URL(http.url).port)];
  const sockets: Socket[] = [];
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
  });
  const both = createServer((client) =>
    client.once('data', (first) => {
      const server = connect(first.toString().startsWith('PRI') ? rpcPort : httpPort, '127.0.0.1');
      for (const socket of [client, server]) sockets.push(socket.on('error', () => {}));
      server.write(first);
      client.pipe(server).pipe(client);
    }),
  );
  return `http://127.0.0.1:${await portOf(both)}`;
}

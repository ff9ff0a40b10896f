// An address that refuses connections. Its port is the client end of a loopback connection in this process, so no other
// program can bind it.

import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';

const server = createServer((far) => far.unref()).listen(0, '127.0.0.1');
await once(server, 'listening');
const near = connect((server.address() as AddressInfo).port, '127.0.0.1');
await once(near, 'connect');
server.unref();
near.unref();

export const silentAddress = `127.0.0.1:${near.localPort}`;
export const silentUrl = `http://${silentAddress}`;

// An HTTP/1.1 client for pre-encoded requests, because `node:http` and `fetch` use more CPU than the server. No
// pipelining.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

export interface Http1Client {
  /** Sends a request and returns the response body. Fails unless the status is 200 or 206. Allows one call per connection. */
  send(request: Uint8Array): Promise<Buffer>;
  close(): void;
}

const headEnd = Buffer.from('\r\n\r\n');

/** Use the client immediately: the server closes idle connections. */
export async function openConnections(url: string, count: number): Promise<Http1Client> {
  const { hostname, port } = new URL(url);
  const sockets = new Set<Socket>();
  const open = async () => {
    const socket = connect({ port: Number(port), host: hostname, noDelay: true });
    sockets.add(socket);
    await once(socket, 'connect');
    return socket;
  };
  const free = await Promise.all(Array.from({ length: count }, open));
  return {
    async send(request) {
      const socket = free.pop()!;
      socket.write(request);
      const body = await readResponse(socket);
      free.push(socket);
      return body;
    },
    close() {
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Encodes a complete POST request that uploads the files as a multipart form. */
export function formRequest(url: string, path: string, files: readonly (readonly [string, Uint8Array])[]): Buffer {
  const form = Buffer.concat([
    ...files.flatMap(([name, bytes]) => [
      Buffer.from(`--b\r\nContent-Disposition: form-data; name="file"; filename="${name}"\r\n\r\n`),
      bytes,
      Buffer.from('\r\n'),
    ]),
    Buffer.from('--b--\r\n'),
  ]);
  const type = 'multipart/form-data; boundary=b';
  const head = `POST ${path} HTTP/1.1\r\nHost: ${new URL(url).host}\r\nContent-Type: ${type}\r\nContent-Length: ${form.length}\r\n\r\n`;
  return Buffer.concat([Buffer.from(head), form]);
}

function readResponse(socket: Socket): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const pieces: Buffer[] = [];
    /** Length of headers plus body; undefined until the headers arrive. */
    let whole: number | undefined;
    let bodyStart = 0;
    let received = 0;
    const take = (piece: Buffer) => {
      pieces.push(piece);
      received += piece.length;
      if (whole === undefined) {
        const so = pieces.length === 1 ? piece : Buffer.concat(pieces);
        const end = so.indexOf(headEnd);
        if (end < 0) return;
        const head = so.toString('latin1', 0, end);
        if (!/^HTTP\/1\.1 20[06] /.test(head)) reject(new Error(`request failed: ${so}`));
        bodyStart = end + headEnd.length;
        whole = bodyStart + Number(/content-length: (\d+)/i.exec(head)?.[1]);
      }
      if (received < whole) return;
      socket.off('data', take).off('close', fail);
      resolve((pieces.length === 1 ? piece : Buffer.concat(pieces)).subarray(bodyStart));
    };
    const fail = () => reject(new Error('the connection closed before the response arrived'));
    socket.on('data', take).once('close', fail);
  });
}

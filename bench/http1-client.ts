// Whole requests over HTTP/1.1, made beforehand, since `node:http` and `fetch` cost more than the server does. One at a time on
// each connection.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

export interface Http1Client {
  /** Sends the bytes of a request, and answers the body. Fails unless the status is 200. At most so many at once as connections. */
  send(request: Uint8Array): Promise<Buffer>;
  close(): void;
}

const headEnd = Buffer.from('\r\n\r\n');

/** For use at once: the server closes connections on which nothing is said. */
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
      const body = await answerOf(socket);
      free.push(socket);
      return body;
    },
    close() {
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** The body of a POST of a form with these files, whose bytes are given. */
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

function answerOf(socket: Socket): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const pieces: Buffer[] = [];
    /** Bytes of head and body; undefined while the head has not come. */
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
        if (!head.startsWith('HTTP/1.1 200 ')) reject(new Error(`not answered: ${so}`));
        bodyStart = end + headEnd.length;
        whole = bodyStart + Number(/content-length: (\d+)/i.exec(head)?.[1]);
      }
      if (received < whole) return;
      socket.off('data', take).off('close', fail);
      resolve((pieces.length === 1 ? piece : Buffer.concat(pieces)).subarray(bodyStart));
    };
    const fail = () => reject(new Error('the connection was closed before the answer'));
    socket.on('data', take).once('close', fail);
  });
}

// A closed-loop HTTP/1.1 load generator: `get-load.js URL PATH CONNECTIONS SECONDS`. Each connection keeps one GET in
// flight. Prints the number of responses.

import { connect } from 'node:net';

const [url, path, connections, seconds] = process.argv.slice(2) as [string, string, string, string];
const { hostname, port } = new URL(url);
const request = Buffer.from(`GET ${path} HTTP/1.1\r\nhost: ${hostname}:${port}\r\n\r\n`);
const headEnd = Buffer.from('\r\n\r\n');

let responses = 0;

function start(): void {
  const socket = connect({ port: Number(port), host: hostname, noDelay: true });
  /** Body bytes still expected; undefined until the headers arrive. */
  let left: number | undefined;
  socket.on('data', (piece: Buffer) => {
    if (left === undefined) {
      // On loopback the headers arrive in one read.
      const end = piece.indexOf(headEnd) + headEnd.length;
      const length = /content-length: (\d+)/i.exec(piece.toString('latin1', 0, end))?.[1];
      if (length === undefined) throw new Error(`invalid response to GET: ${piece.toString('latin1', 0, 80)}`);
      left = Number(length) - (piece.length - end);
    } else {
      left -= piece.length;
    }
    if (left > 0) return;
    left = undefined;
    responses++;
    socket.write(request);
  });
  socket.write(request);
}

for (let i = 0; i < Number(connections); i++) start();
setTimeout(() => {
  console.log(responses);
  process.exit();
}, 1000 * Number(seconds));

// Differential test of the HTTP/1.1 GET fast path against Node's parser. Any bytes that the fast path accepts, Node
// must parse as exactly that one request. Otherwise a proxy and Cairn could disagree about where a request ends
// (request smuggling).

import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'vitest';
import { GetFastPathConnections } from '../../src/api/common/get-fast-path-connections.js';
import { rethrow } from '../support/servers/stream-memory.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { mutateBytes } from './fuzzing.js';

interface Read {
  readonly method: string | undefined;
  readonly url: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

const paths = [
  `/blobs/${'ab'.repeat(32)}`,
  '/trees/@web%2Fsite/a%20b.txt',
  "/files/a/../~!$&'()*+,;=:",
  '/links/a.b-c_d/',
  '//a',
  '/files/a?version=1&b=%2F',
  '/a?',
];
const headers = [
  'Accept: */*',
  'range: bytes=10-99',
  'Range:bytes=0-0',
  'range: bytes=-5',
  'range: bytes=1-2, 7-',
  'Connection: keep-alive',
  'x-a:\t b ',
];
const oddHeaders = ['Content-Length: 3', 'Transfer-Encoding: chunked', 'host: b', ' folded', 'a : b', ''];
const oddEnds = ['\n', '\r', '\r\r\n', '\n\r', '\r\n\r\n', '\r\n '];

function fuzzedRequest(random: SeededRandom): Uint8Array {
  const lines = Array.from({ length: random.below(4) }, () => random.pick(random.chance(0.9) ? headers : oddHeaders));
  lines.splice(random.below(lines.length + 1), 0, 'Host: localhost');
  lines.splice(random.chance(0.9) ? lines.length : random.below(lines.length), 0, '');
  const head = Buffer.from(lines.map((text) => text + (random.chance(0.95) ? '\r\n' : random.pick(oddEnds))).join(''));
  const request = Buffer.concat([
    Buffer.from(`${random.pick(['GET', 'HEAD'])} ${random.pick(paths)} HTTP/1.1\r\n`),
    random.chance(0.3) ? mutateBytes(random, head) : head,
  ]);
  return random.chance(0.05) ? mutateBytes(random, request) : request;
}

async function feed(serve: (socket: Socket) => void, bytes: Uint8Array): Promise<void> {
  const socket = new Duplex({ read() {}, write: (_piece, _encoding, done) => done() });
  serve(Object.assign(socket, { destroySoon() {} }) as unknown as Socket);
  socket.push(bytes);
  await nextTurn();
  socket.destroy();
}

async function readByFastPath(bytes: Uint8Array): Promise<Read | undefined> {
  let read: Read | undefined;
  let admitted: IncomingHttpHeaders = {};
  const listener: ConstructorParameters<typeof GetFastPathConnections>[0] = {
    admits(given) {
      admitted = given;
      // Like the server, declines a second range or a differently spelled one.
      return given.range === undefined;
    },
    serve({ method, path, search, range }) {
      read = { method, url: path + search, headers: { ...admitted, ...(range && { range }) } };
      return true;
    },
  };
  await feed((socket) => new GetFastPathConnections(listener, () => {}, rethrow).serve(socket), bytes);
  return read;
}

/** Another request follows the bytes: Node finds it only if they end where a request ends. */
async function readByNode(bytes: Uint8Array): Promise<Read[]> {
  const reads: Read[] = [];
  const server = createServer(({ method, url, headers }) => reads.push({ method, url, headers: { ...headers } }));
  await feed((socket) => server.emit('connection', socket), Buffer.concat([bytes, Buffer.from(next)]));
  return reads;
}

const next = 'GET /next HTTP/1.1\r\nHost: a\r\n\r\n';
let takenCount = 0;

itRandom(
  'Node parses the same GET from any bytes that the fast path accepts',
  2000,
  async (random) => {
    const bytes = fuzzedRequest(random);
    const read = await readByFastPath(bytes);
    if (read === undefined) return;
    takenCount++;
    expect(await readByNode(bytes), JSON.stringify(Buffer.from(bytes).toString('latin1'))).toEqual([
      read,
      { method: 'GET', url: '/next', headers: { host: 'a' } },
    ]);
  },
  () => expect(takenCount).toBeGreaterThan(200),
);

// The server reuses the memory of its responses. Whatever a reader does, no reader may get a wrong byte.

import { once } from 'node:events';
import * as http from 'node:http';
import { connect as connectHttp2, constants } from 'node:http2';
import * as https from 'node:https';
import { connect as connectTcp } from 'node:net';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { beforeAll, expect } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { useAuthority } from '../support/network/certificates.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { type Download, storeForDownloads } from '../support/protocols/content-routes.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { itRandom, roundsFor } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';

const authority = useAuthority();
const downloads: Download[] = [];
const directory = suiteDirectory('sent-bytes');
const commonFlags = () => ['--data', directory, '--gateway', 'all'];

beforeAll(async () => {
  const { url, stop } = await startCairnServer(commonFlags());
  const client = connect(url);
  try {
    for (const id of [1, 2])
      downloads.push(...(await storeForDownloads(client, url, id, seededRandom(id).bytes(id * 1_000_001))));
  } finally {
    client.close();
    await stop();
  }
});

/** Sends the requests on one connection, and returns the bodies. That of a canceled download is undefined. */
type Reader = (url: URL, batch: readonly Download[], random: SeededRandom) => Promise<(Buffer | undefined)[]>;

async function readSlowly(stream: Readable, random: SeededRandom): Promise<Buffer> {
  const pieces: Buffer[] = [];
  for await (const piece of stream) {
    pieces.push(piece);
    if (random.chance(0.02)) await sleep(random.below(10));
  }
  return Buffer.concat(pieces);
}

/** Reads nothing yet, so that later requests arrive while an earlier response fills the socket. */
async function sendPipelined(...[url, batch, random]: Parameters<Reader>) {
  const address = { host: url.hostname, port: Number(url.port) };
  const socket = url.protocol === 'https:' ? connectTls({ ...address, ca: authority.trusted }) : connectTcp(address);
  socket.setNoDelay();
  for (const [at, { path, headers, body }] of batch.entries()) {
    const connection = at === batch.length - 1 ? 'close' : 'keep-alive';
    const fields = { host: url.host, connection, ...headers, ...(body && { 'content-length': body.length }) };
    const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(`${body ? 'POST' : 'GET'} ${path} HTTP/1.1\r\n${lines.join('')}\r\n`);
    if (body) socket.write(body);
    await sleep(random.below(60));
  }
  return socket;
}

function splitResponses(bytes: Buffer): Buffer[] {
  let at = 0;
  const take = (length: number) => {
    at += length;
    return bytes.subarray(at - length, at);
  };
  const takeThrough = (end: string) => {
    const found = bytes.indexOf(end, at);
    if (found < 0) throw new Error(`the response at ${at} is cut off`);
    return take(found + end.length - at).toString('latin1');
  };
  const takeChunked = () => {
    const chunks: Buffer[] = [];
    while (chunks.at(-1)?.length !== 0) {
      chunks.push(take(Number.parseInt(takeThrough('\r\n'), 16)));
      takeThrough('\r\n');
    }
    return Buffer.concat(chunks);
  };
  const bodies: Buffer[] = [];
  while (at < bytes.length) {
    const length = /^content-length: (\d+)/im.exec(takeThrough('\r\n\r\n'))?.[1];
    bodies.push(length === undefined ? takeChunked() : take(Number(length)));
  }
  return bodies;
}

const pipeline: Reader = async (url, batch, random) =>
  splitResponses(await readSlowly(await sendPipelined(url, batch, random), random));

const canceledPipeline: Reader = async (url, batch, random) => {
  (await sendPipelined(url, batch, random)).destroy();
  return batch.map(() => undefined);
};

/** Keeps a connection on the GET fast path, which the other readers soon leave. It skips all downloads but ranges. */
const rangesInTurn: Reader = async (url, batch, random) => {
  const { Agent, get } = url.protocol === 'https:' ? https : http;
  const agent = new Agent({ keepAlive: true, maxSockets: 1, ca: authority.trusted });
  const read = async ({ path, headers }: Download) => {
    if (headers?.range === undefined) return undefined;
    const [response] = await once(get(new URL(path, url), { agent, headers }), 'response');
    await sleep(random.below(30));
    return readSlowly(response, random);
  };
  return Promise.all(batch.map(read)).finally(() => agent.destroy());
};

const http2: Reader = async (url, batch, random) => {
  const settings = { initialWindowSize: random.pick([50_000, 4_000_000]) };
  const session = connectHttp2(url, { ca: authority.trusted, settings, maxSessionMemory: 1000 });
  await once(session, 'connect');
  session.setLocalWindowSize(16_000_000);
  const read = async ({ path, headers, body }: Download) => {
    const [isCanceled, own] = [random.chance(0.2), seededRandom(random.below(2 ** 32))];
    const stream = session.request({ ':method': body ? 'POST' : 'GET', ':path': path, ...headers }).end(body);
    await once(stream, 'response');
    await sleep(own.below(60));
    if (!isCanceled) return readSlowly(stream, own);
    stream.close(constants.NGHTTP2_CANCEL);
    return undefined;
  };
  return Promise.all(batch.map(read)).finally(() => session.destroy());
};

/** Requests every download once, in batches, and describes those that are wrong. */
async function findWrong(url: URL, reader: Reader, random: SeededRandom): Promise<string[]> {
  const [left, wrong]: [Download[], string[]] = [[...downloads], []];
  while (left.length > 0) {
    const batch = Array.from({ length: Math.min(8, left.length) }, () => left.splice(random.below(left.length), 1)[0]!);
    const bodies = await reader(url, batch, seededRandom(random.below(2 ** 32)));
    expect(bodies, batch.map(({ path }) => path).join(' ')).toHaveLength(batch.length);
    for (const [at, { path, headers = {}, decode, want }] of batch.entries()) {
      const body = bodies[at];
      if (body !== undefined && Buffer.compare(decode?.(body) ?? body, want) !== 0)
        wrong.push(`${reader.name}: ${path} ${JSON.stringify(headers)}, ${body.length} bytes`);
    }
  }
  return wrong;
}

const servers = {
  'one thread': () => [],
  'a worker and TLS': () => ['--workers', '1', '--tls-cert', authority.server.cert, '--tls-key', authority.server.key],
  "Node's HTTP/2 and the general handler": () => ['--http2', 'node', '--no-fast-path'],
};

for (const [name, flags] of Object.entries(servers)) {
  itRandom(`a server with ${name} sends no wrong byte`, roundsFor({ usual: 1, all: 3 }), async (random) => {
    const server = await startCairnServer([...commonFlags(), ...flags()], { ownProcess: true });
    try {
      const read = (reader: Reader) => findWrong(new URL(server.url), reader, seededRandom(random.below(2 ** 32)));
      const readers = [pipeline, canceledPipeline, rangesInTurn, rangesInTurn, http2].map(read);
      await Promise.allSettled(readers);
      expect((await Promise.all(readers)).flat()).toEqual([]);
    } catch (error) {
      await server.stop('SIGKILL');
      throw new Error(`the server logged: ${server.stderr()}`, { cause: error });
    }
    // A handler that had missed the end of its connection would keep the server from stopping cleanly.
    expect(await server.stop()).toBe(0);
    expect(server.stderr()).not.toMatch(/"level":(?!.*expires soon)/);
  });
}

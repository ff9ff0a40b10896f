// Differential test of Cairn's HTTP/2 against Node's. Both get the same bytes, split at the same offsets, and run the
// same handler. The client must see the same responses and the same stream resets.

import { createHash } from 'node:crypto';
import { afterAll, beforeAll, expect } from 'vitest';
import type { RequestListener } from '../../../src/api/common/request-listener.js';
import {
  createProtocolListener,
  type Http2Kind,
  type ProtocolListener,
} from '../../../src/api/listener/protocol-listener.js';
import { HeaderBlock } from '../../../src/lib/http2/header-block.js';
import { errorCodes, frameFlags, frameTypes, settingNames } from '../../../src/lib/http2/protocol.js';
import { data, frame, numbers, ordinary, preface, RawHttp2, setting } from '../../support/protocols/raw-http2.js';
import { listenerDeps } from '../../support/servers/stream-memory.js';
import { withinAMinute } from '../../support/simulation/hang.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit, type SeededRandom } from '../../support/simulation/random.js';

/** Echoes a summary of the request. */
const echo: RequestListener = async (request, response) => {
  const hash = createHash('sha1');
  try {
    for await (const piece of request) hash.update(piece as Buffer);
  } catch {
    return;
  }
  const { ':authority': _, ...headers } = request.headers;
  const summary = JSON.stringify([request.method, request.url, headers, hash.digest('hex')]);
  response.writeHead(request.url === '/none' ? 204 : 200, {
    'content-type': 'text/plain',
    'set-cookie': ['a=1', 'b=2'],
  });
  if (request.url === '/trailers') response.addTrailers({ 'x-end': 'here' });
  if (request.url === '/none') response.end();
  else response.end(summary.repeat(request.url === '/long' ? 1000 : 1));
};

interface Side {
  readonly port: ProtocolListener;
  readonly number: number;
}

let sides: Side[];

beforeAll(async () => {
  sides = await Promise.all(
    (['own', 'node'] satisfies Http2Kind[]).map(async (http2) => {
      const port = createProtocolListener({ handler: echo, http2, ...listenerDeps() });
      const { port: number } = await port.listen({ host: '127.0.0.1', port: 0 });
      return { port, number };
    }),
  );
});
afterAll(async () => {
  for (const { port } of sides) {
    port.drain();
    port.destroy();
    await port.closed();
  }
});

/** A request split into many frames, with the optional fields that frames allow. */
function randomRequest(random: SeededRandom, streamId: number): Buffer[] {
  const hasBody = random.chance(0.7);
  const body = hasBody ? random.bytes(random.pick([0, 1, 100, 20_000])) : new Uint8Array(0);
  const hasTrailers = hasBody && random.chance(0.2);
  const { bytes } = new HeaderBlock({
    ...ordinary,
    ':method': hasBody ? 'POST' : 'GET',
    ':path': random.pick(['/', '/none', '/long', '/trailers']),
    ...(random.chance(0.3) && { cookie: ['a', 'b'] }),
    ...(random.chance(0.3) && { accept: ['x', 'y'] }),
    ...(hasBody && random.chance(0.5) && { 'content-length': body.length + (random.chance(0.2) ? 1 : 0) }),
    ...(random.chance(0.05) && { 'Wrong-Name': '' }),
    ...(random.chance(0.05) && { connection: 'close' }),
  });
  const prioritized = random.chance(0.2) ? frameFlags.priority : 0;
  const block = Buffer.concat([prioritized === 0 ? Buffer.alloc(0) : numbers(0, 0).subarray(0, 5), bytes]);
  const frames: Buffer[] = [];
  const parts = random.chance(0.3) ? [block.subarray(0, 20), block.subarray(20, 25), block.subarray(25)] : [block];
  for (const [index, part] of parts.entries()) {
    const last = index === parts.length - 1 ? frameFlags.endHeaders : 0;
    const first = (hasBody ? 0 : frameFlags.endStream) | prioritized;
    if (index === 0) frames.push(frame(frameTypes.headers, first | last, streamId, part));
    else frames.push(frame(frameTypes.continuation, last, streamId, part));
  }
  if (!hasBody) return frames;
  for (const piece of randomSplit(random, body, 9000)) {
    const padding = random.below(20);
    const padded = Buffer.concat([Uint8Array.of(padding), piece, new Uint8Array(padding)]);
    frames.push(
      random.chance(0.2) ? frame(frameTypes.data, frameFlags.padded, streamId, padded) : data(streamId, piece),
    );
    if (random.chance(0.1)) frames.push(frame(frameTypes.ping, 0, 0, random.bytes(8)));
    if (random.chance(0.1)) frames.push(frame(0xab, 0xff, streamId, random.bytes(3)));
  }
  const trailers = new HeaderBlock({ 'x-checksum': '1' }).bytes;
  if (hasTrailers)
    frames.push(frame(frameTypes.headers, frameFlags.endHeaders | frameFlags.endStream, streamId, trailers));
  else frames.push(data(streamId, '', frameFlags.endStream));
  return frames;
}

/** What the client sees of each stream. */
async function responsesTo(pieces: readonly Uint8Array[], streamIds: readonly number[], number: number) {
  const client = RawHttp2.open(number, Buffer.concat([preface, setting(settingNames.initialWindowSize, 2 ** 20)]));
  client.send(frame(frameTypes.windowUpdate, 0, 0, numbers(2 ** 30)));
  for (const piece of pieces) {
    client.socket.write(piece);
    if (pieces.length < 50) await new Promise(setImmediate);
  }
  const isOver = (id: number) =>
    id in client.resets ||
    client.frames.some(({ streamId, flags, type }) => streamId === id && type < 2 && (flags & 1) !== 0);
  await expect.poll(() => streamIds.every(isOver) || client.farewells.length > 0 || client.hasEnded).toBe(true);
  const heads = client.of(frameTypes.headers).map((head) => {
    return {
      id: head.streamId,
      fields: client
        .fields(head)
        .filter((field) => !field.startsWith('date: '))
        .sort(),
    };
  });
  client.socket.destroy();
  return streamIds.map((id) => ({
    id,
    reset: client.resets[id],
    heads: heads.filter((head) => head.id === id),
    body: client.body(id).toString(),
    farewells: client.farewells,
  }));
}

itRandom("a client cannot distinguish Cairn's HTTP/2 from Node's", 25, async (random) => {
  const streamIds = Array.from({ length: random.between(1, 5) }, (_, index) => 2 * index + 1);
  const frames = streamIds.flatMap((id) => randomRequest(random, id));
  const pieces = randomSplit(random, Buffer.concat(frames), random.pick([100, 3000, 100_000]));
  const [own, node] = await withinAMinute(
    Promise.all(sides.map(({ number }) => responsesTo(pieces, streamIds, number))),
    () => `${frames.length} frames`,
  );
  // Newer versions of nghttp2 end the connection for a malformed request, which RFC 9113 allows (section 5.4.1).
  const isRefused = node![0]!.farewells.includes(errorCodes.protocolError);
  if (isRefused) expect(own!.map(({ reset }) => reset)).toContain(errorCodes.protocolError);
  else expect(own).toEqual(node);
});

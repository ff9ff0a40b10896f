// Sends mutated HTTP/2 frames to a listener. The sender is rejected, and other clients are still served.

import { afterAll, beforeAll, expect } from 'vitest';
import { createProtocolListener, type ProtocolListener } from '../../src/api/listener/protocol-listener.js';
import { frameFlags, frameTypes } from '../../src/lib/http2/protocol.js';
import { data, frame, numbers, preface, RawHttp2, request, setting } from '../support/protocols/raw-http2.js';
import { listenerDeps } from '../support/servers/stream-memory.js';
import { itRandom } from '../support/simulation/it-random.js';
import { randomSplit } from '../support/simulation/random.js';
import { mutateBytes } from './fuzzing.js';

let port: ProtocolListener;
let number: number;
const memory = listenerDeps();

beforeAll(async () => {
  port = createProtocolListener({
    handler: (received, response) => void received.pipe(response),
    ...memory,
  });
  ({ port: number } = await port.listen({ host: '127.0.0.1', port: 0 }));
});
afterAll(async () => {
  port.drain();
  port.destroy();
  await port.closed();
});

const conversation = Buffer.concat([
  frame(frameTypes.settings),
  request(1, { 'content-length': 20 }, 0),
  setting(4, 10),
  data(1, 'ten bytes.'),
  request(3),
  frame(frameTypes.windowUpdate, 0, 1, numbers(100)),
  frame(frameTypes.data, frameFlags.padded | frameFlags.endStream, 1, Buffer.from('\x02ten bytes...')),
  frame(frameTypes.headers, 0, 5, request(5).subarray(9, 20)),
  frame(frameTypes.continuation, frameFlags.endHeaders, 5, request(5).subarray(20)),
  frame(frameTypes.resetStream, 0, 5, numbers(8)),
  frame(frameTypes.ping, 0, 0, new Uint8Array(8)),
]);

itRandom(
  'damaged frames',
  30,
  async (random) => {
    const bytes = mutateBytes(random, conversation);
    const client = RawHttp2.open(number, preface);
    for (const piece of randomSplit(random, bytes, random.pick([5, 100, 1000]))) client.socket.write(piece);
    client.socket.end();
    await expect.poll(() => client.hasEnded).toBe(true);
  },
  async () => {
    const client = RawHttp2.open(number);
    client.send(request(1, {}, 0), data(1, 'still here', frameFlags.endStream));
    await expect.poll(() => client.body(1).toString()).toBe('still here');
    client.socket.destroy();
    await expect.poll(() => [port.connections(), memory.budget.takenBytes]).toEqual([0, 0]);
  },
);

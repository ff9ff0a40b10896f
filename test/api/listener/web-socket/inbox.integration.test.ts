import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { MessageSpool } from '../../../../src/api/flow/message-spool.js';
import { Inbox } from '../../../../src/api/listener/web-socket/inbox.js';
import { slowMessageMilliseconds } from '../../../../src/api/rpc/call/message-arrival.js';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { systemRandom } from '../../../../src/base/random.js';
import { mib } from '../../../../src/base/units.js';
import { nodeFileSystem } from '../../../../src/lib/log/node-file-system.js';
import { testDirectory } from '../../../support/servers/tiers.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { settle } from '../../../support/time/settle.js';

async function acceptWebSocket() {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const [accepted] = await Promise.all([once(server, 'connection'), once(client, 'open')]);
  const [webSocket, { socket }] = accepted as [WebSocket, IncomingMessage];
  onTestFinished(() => {
    client.terminate();
    webSocket.terminate();
    server.close();
  });
  return { webSocket, socket };
}

/** A binary frame of zeros, with a 64-bit length and a mask. */
function frame(length: number): Buffer {
  const bytes = Buffer.alloc(14 + length);
  bytes.writeUInt16BE(0x82ff);
  bytes.writeUInt32BE(length, 6);
  return bytes;
}

it('stays paused while the message after a spooled one waits for the budget', async () => {
  const [clock, budget, directory] = [new ManualClock(), new ByteBudget(mib), await testDirectory()];
  await nodeFileSystem.makeDirectory(join(directory, 'temp'));
  const { webSocket, socket } = await acceptWebSocket();
  const received: unknown[] = [];
  const crowdBytes = mib / 2;
  const inbox = new Inbox({
    webSocket,
    socket,
    clock,
    messageBudget: budget,
    spool: new MessageSpool({ fs: nodeFileSystem, random: systemRandom, clock, budget, directory }),
    limits: { bytesMax: mib, fieldsCountMax: 1 },
    onFailure: (error) => received.push(error),
    onMessage() {
      received.push(inbox.message!.bytes.length);
      if (received.length === 2) budget.take(crowdBytes);
      queueMicrotask(() => inbox.shift());
    },
  });
  onTestFinished(() => inbox.close());
  // A real sender could not choose where a read ends.
  const read = (...pieces: Buffer[]) => socket.emit('data', Buffer.concat(pieces));
  const [slow, next] = [frame(100_000), frame(120_000)];
  read(frame(1), slow.subarray(0, -10));
  await settle();
  clock.advance(slowMessageMilliseconds);
  await expect.poll(() => budget.takenBytes).toBe(0);

  read(slow.subarray(-10), next.subarray(0, -10));
  await expect.poll(() => budget.waitersCount).toBe(1);
  expect(webSocket.isPaused).toBe(true);

  read(next.subarray(-10));
  budget.give(crowdBytes);
  clock.advance(100);
  await settle();
  expect([received, budget.takenBytes]).toEqual([[1, 100_000, 120_000], 0]);
});

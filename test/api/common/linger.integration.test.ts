import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { expect, it } from 'vitest';
import { linger, lingerBytesMax, lingerMillisecondsMax, lingerOver } from '../../../src/api/common/linger.js';
import { connectionLimits } from '../../../src/base/limits/connection.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const { lingerSilentMilliseconds: silent } = connectionLimits;

it.each([
  { name: 'nothing arrives', bytesPerCheck: 0, want: silent },
  { name: 'the time limit is reached', bytesPerCheck: 1, want: lingerMillisecondsMax },
  { name: 'the byte limit is reached', bytesPerCheck: lingerBytesMax / 2, want: 3 * silent },
])('gives up on a sender when $name', ({ bytesPerCheck, want }) => {
  const clock = new ManualClock();
  let received = 0;
  let endedAt: number | undefined;
  linger(
    clock,
    () => received,
    () => {
      endedAt = clock.monotonic();
    },
  );
  const start = clock.monotonic();
  while (endedAt === undefined) {
    received += bytesPerCheck;
    clock.advance(silent);
  }
  expect(endedAt - start).toBe(want);
});

it('discards the unread body of a slow sender, and serves the next request', async () => {
  const clock = new ManualClock();
  const server = createServer((request, response) => {
    response.once('finish', () => lingerOver(request, response.statusCode, clock));
    response.writeHead(400, { 'content-length': 0 }).end();
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  let heard = '';
  socket.on('data', (piece) => {
    heard += piece;
  });
  const responses = () => heard.split('HTTP/1.1 400').length - 1;
  const accepted = once(server, 'connection');
  socket.write('PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 4\r\n\r\n');
  const [inside] = await accepted;
  await expect.poll(responses).toBe(1);
  for (let i = 0; i < 4; i++) {
    const before = inside.bytesRead;
    socket.write('x');
    await expect.poll(() => inside.bytesRead).toBe(before + 1);
    clock.advance(silent);
  }
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n');
  await expect.poll(responses).toBe(2);
  expect(clock.waiting).toBe(0);
  socket.destroy();
  server.close();
});

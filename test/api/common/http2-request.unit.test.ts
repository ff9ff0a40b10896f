import { expect, it } from 'vitest';
import { requestOf } from '../../../src/api/common/http2-request.js';
import { kib, mib } from '../../../src/base/units.js';
import type { ServerStream, StreamListener } from '../../../src/lib/http2/server-stream.js';

/** A stream whose request the test writes. */
function begin() {
  let listener: StreamListener | undefined;
  let granted = 0;
  const stream = {
    headers: {},
    socket: {},
    isClosed: false,
    isResponseSent: false,
    listen: (given: StreamListener) => {
      listener = given;
    },
    taken: (bytes: number) => {
      granted += bytes;
    },
  } as unknown as ServerStream;
  const { request } = requestOf(stream);
  return { request, sender: listener!, granted: () => granted };
}

it('coalesces the short pieces of an unread body', async () => {
  const { request, sender, granted } = begin();
  const sent = Buffer.from(Array.from({ length: 50_000 }, (_, i) => i));
  for (let at = 0; at < sent.length; at++) {
    sender.data(sent.subarray(at, at + 1));
    // A reader peeks, and then stays idle.
    if (at === 10) request.read(0);
    if (at % 10_000 === 0) await new Promise(setImmediate);
  }
  sender.end();
  expect(granted()).toBeLessThan(100);
  const pieces: Uint8Array[] = [];
  for await (const piece of request) pieces.push(piece);
  expect(Buffer.concat(pieces).equals(sent)).toBe(true);
  expect(pieces.length).toBeLessThan(100);
  expect(granted()).toBe(sent.length);
});

it('grants credit for a backlog only as the reader consumes it', async () => {
  const { request, sender, granted } = begin();
  const pieces = Array.from({ length: 256 }, (_, i) => Buffer.alloc(64 * kib, i));
  for (const piece of pieces.slice(0, 200)) sender.data(piece);
  const read: Buffer[] = [];
  let readBytes = 0;
  for await (const piece of request) {
    expect(granted() - readBytes).toBeLessThanOrEqual(mib);
    readBytes += piece.length;
    if (read.push(piece) > 1) continue;
    for (const later of pieces.slice(200)) sender.data(later);
    sender.end();
  }
  expect(Buffer.concat(read).equals(Buffer.concat(pieces))).toBe(true);
});

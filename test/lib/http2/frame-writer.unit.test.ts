import type { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { FrameWriter, frameBufferBytes } from '../../../src/lib/http2/frame-writer.js';
import { frameTypes } from '../../../src/lib/http2/protocol.js';

it.each([
  { name: 'the whole buffer for frames that are sent immediately', waiting: 0, bytes: frameBufferBytes },
  { name: 'only a copy for frames queued behind others', waiting: 1, bytes: 17 },
])('holds $name', ({ waiting, bytes }) => {
  const written: Uint8Array[] = [];
  const write = (piece: Uint8Array, sent: () => void) => {
    written.push(piece);
    queueMicrotask(sent);
  };
  const socket = { writableLength: waiting, write };
  const writer = new FrameWriter(socket as unknown as Socket);
  writer.frame(frameTypes.ping, 0, 0, new Uint8Array(8));
  writer.send();
  expect(written.map(({ buffer }) => buffer.byteLength)).toEqual([bytes]);
});

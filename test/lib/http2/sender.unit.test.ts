import type { Socket } from 'node:net';
import { expect, it, vi } from 'vitest';
import { FrameWriter } from '../../../src/lib/http2/frame-writer.js';
import { OutgoingBody, Sender } from '../../../src/lib/http2/sender.js';
import { settle } from '../../support/time/settle.js';

it('keeps a piece of a dropped body until the socket has sent its first part', async () => {
  let completeWrite: (() => void) | undefined;
  const write = (_piece: Uint8Array, done?: () => void) => {
    completeWrite = done;
  };
  const socket = { writableLength: 0, write, cork() {}, uncork() {} };
  const sender = new Sender(new FrameWriter(socket as unknown as Socket), { refill() {} });
  const [body, sent] = [new OutgoingBody(1, 50_000, () => {}), vi.fn()];
  body.pieces.push({ bytes: new Uint8Array(100_000), sent });
  sender.proceed(body);
  sender.flush();
  sender.drop(body);
  await settle();
  const callsBefore = sent.mock.calls.length;
  completeWrite!();
  expect([callsBefore, sent.mock.calls.length]).toEqual([0, 1]);
});

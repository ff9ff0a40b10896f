import { expect, it } from 'vitest';
import { UploadWindow } from '../../../src/client/cache/upload-window.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';

it('opens after a quick write, and closes after a slow one', async () => {
  const clock = new ManualClock();
  const window = new UploadWindow(clock);
  const batch = Array.from({ length: 16 }, () => ({ bytes: new Uint8Array(65_536) }));
  const writes: { count: number; end(): void }[] = [];
  const send = () => window.send(batch, ({ length }) => new Promise((end) => writes.push({ count: length, end })));
  const endWritesAfter = async (milliseconds: number) => {
    await settle();
    clock.advance(milliseconds);
    for (const { end } of writes) end();
    return writes.splice(0).map(({ count }) => count);
  };
  const first = Promise.all([send(), send()]);
  expect([await endWritesAfter(50), await endWritesAfter(60_000)]).toEqual([[4], [16, 12]]);
  await first;
  const second = send();
  expect([await endWritesAfter(5000), await endWritesAfter(50), await endWritesAfter(50)]).toEqual([[4], [4], [8]]);
  await second;
});

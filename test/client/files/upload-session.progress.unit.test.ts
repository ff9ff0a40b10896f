import { expect, it } from 'vitest';
import type { SessionState } from '../../../src/client/files/file-shapes.js';
import type { FileCalls, HttpCall } from '../../../src/client/files/http-call.js';
import { UploadSession } from '../../../src/client/files/upload-session.js';
import { HeldClock } from '../../support/access/accounts.js';

/** Sends 6 MiB over a simulated link, and returns the duration of each part in seconds. */
async function partSeconds(bytesPerSecond: number, onProgress?: () => void): Promise<number[]> {
  const clock = new HeldClock();
  const seconds: number[] = [];
  let size = 0;
  const data = async ({ body }: HttpCall) => {
    seconds.push(0.05 + body!.length / bytesPerSecond);
    clock.pass(1000 * seconds.at(-1)!);
    size += body!.length;
    return { uploaded_size: size };
  };
  const session = new UploadSession({ calls: { data } as FileCalls, sender: 'a', clock }, {
    uploaded_size: 0,
  } as SessionState);
  await session.uploadChunk(new Uint8Array(6 << 20), undefined, onProgress);
  return seconds;
}

it.each([100_000, 1_000_000, 100_000_000])(
  'reports progress about every second at %i bytes per second',
  async (rate) => {
    let count = 0;
    const seconds = await partSeconds(rate, () => count++);
    expect(count).toBe(seconds.length);
    expect(Math.max(...seconds)).toBeLessThan(1.5);
    expect(count).toBeLessThan((1.2 * (6 << 20)) / rate + 4);
  },
);

it('sends one part if the caller wants no progress', async () => {
  expect(await partSeconds(100_000)).toHaveLength(1);
});

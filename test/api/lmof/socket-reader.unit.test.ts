import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { lmofIdleMillisecondsMax as idle } from '../../../src/api/lmof/lmof-connection.js';
import {
  lmofProgressBytesMin,
  SocketReader,
  lmofProgressMillisecondsMax as timeout,
} from '../../../src/api/lmof/socket-reader.js';
import { errorCode } from '../../../src/base/errors.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

function setUp() {
  const clock = new ManualClock();
  const stream = new PassThrough();
  return { clock, stream, reader: new SocketReader(stream, clock) };
}

/** Lets pending promises and stream events run. */
const turn = () => new Promise((resolve) => setImmediate(resolve));

it('reads the requested bytes, however they were split', async () => {
  const random = seededRandom(1);
  const bytes = random.bytes(300_000);
  const { stream, reader, clock } = setUp();
  void (async () => {
    for (const piece of randomSplit(random, bytes, 10_000)) {
      if (piece.length > 0 && !stream.write(piece)) await new Promise((resolve) => stream.once('drain', resolve));
    }
    stream.end();
  })();
  const got: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = Math.min(random.between(1, 20_000), bytes.length - at);
    const read = await reader.read(length, idle);
    if (!Buffer.isBuffer(read)) throw new Error(`${read}`);
    expect(read.length).toBe(length);
    got.push(read);
    at += length;
  }
  expect(Buffer.concat(got).equals(bytes)).toBe(true);
  expect(await reader.read(1, idle)).toBeUndefined();
  expect(clock.waiting).toBe(0);
});

it('distinguishes an idle peer from EOF', async () => {
  const { clock, stream, reader } = setUp();
  const silent = reader.read(24, idle);
  clock.advance(idle);
  expect(await silent).toBe('idle');
  stream.write('x');
  const late = reader.read(24, idle);
  await turn();
  stream.end();
  await expect(late.catch(errorCode)).resolves.toBe('canceled');
});

it('fails if a peer stalls inside a message, or sends too slowly', async () => {
  const { clock, stream, reader } = setUp();
  stream.write('x');
  const stopped = reader.read(24, idle).catch(errorCode);
  await turn();
  clock.advance(timeout);
  expect(await stopped).toBe('timeout');

  let outcome: unknown;
  void (async () => {
    for await (const _piece of reader.pieces(10 * lmofProgressBytesMin));
  })().catch((error: unknown) => {
    outcome = errorCode(error);
  });
  // Twice the minimum rate, then half of it.
  for (let step = 0; step < 8; step++) {
    stream.write(Buffer.alloc(lmofProgressBytesMin / 2));
    await turn();
    clock.advance(timeout / 4);
    await turn();
    expect(outcome).toBeUndefined();
  }
  for (let step = 0; step < 4; step++) {
    stream.write(Buffer.alloc(lmofProgressBytesMin / 8));
    await turn();
    clock.advance(timeout / 3);
    await turn();
  }
  expect(outcome).toBe('timeout');
});

it('stops between messages, not inside one', async () => {
  const { stream, reader } = setUp();
  const waiting = reader.read(4, idle);
  reader.stop();
  expect(await waiting).toBeUndefined();
  stream.write('ab');
  const begun = reader.read(4, idle);
  await turn();
  stream.write('cd');
  expect(`${await begun}`).toBe('abcd');
});

// Forms are tested in test/api/http/v1/multipart-body.integration.test.ts, and batch downloads in
// test/client/files/batch.system.test.ts.

import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { MultipartReader } from '../../../src/base/node/multipart-reader.js';
import { bytesOf, streamOf } from '../../support/servers/file-service.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit, type SeededRandom } from '../../support/simulation/random.js';

const malformed = (how: string) => new CairnError('invalid_argument', how);
const read = (pieces: Iterable<Uint8Array>) => new MultipartReader(streamOf(pieces), 'b-b', malformed);

/** Bytes full of near-matches of the delimiter. */
function misleading(random: SeededRandom): string {
  const pieces = [
    '\r',
    '\n',
    '-',
    'b',
    '\r\n',
    '\r\n-',
    '\r\n--',
    '\r\n--b',
    '\r\n--b-',
    '\r\n--b-\r\n--b-',
    'x'.repeat(50),
  ];
  const text = Array.from({ length: random.below(30) }, () => pieces[random.below(pieces.length)]!).join('');
  return text.replaceAll('\r\n--b-b', 'y');
}

itRandom('round-trips parts, however the body is split', 200, async (random) => {
  const contents = Array.from({ length: random.below(6) }, () => misleading(random));
  const parts = contents.map((content, index) => `\r\n--b-b\r\nX-Index: ${index}\r\n\r\n${content}`);
  const body = Buffer.from(`${misleading(random)}${parts.join('')}\r\n--b-b--${misleading(random)}`);
  const reader = read(randomSplit(random, body, 1 + random.below(100)));
  const skips = random.below(3) === 0;
  const found: string[] = [];
  const next = () => reader.next(random.chance(0.5));
  for (let part = await next(); part !== undefined; part = await next()) {
    const index = Number(part.headers.get('x-index'));
    const pieces: Uint8Array[] = [];
    if (!skips || index % 2 === 0) for await (const piece of part.body) pieces.push(new Uint8Array(piece));
    else pieces.push(Buffer.from(contents[index]!));
    found.push(`${Buffer.concat(pieces)}`);
    if (part.whole !== undefined) expect(`${Buffer.from(part.whole)}`).toBe(contents[index]);
  }
  expect(found).toEqual(contents);
  // A body truncated at any point is invalid.
  const cut = body.subarray(0, random.below(body.lastIndexOf('\r\n--b-b--') + 9));
  const cutReader = read(randomSplit(random, cut, 1 + random.below(100)));
  const readAll = async () => {
    while ((await cutReader.next()) !== undefined);
  };
  await expect(readAll()).rejects.toMatchObject({ code: 'invalid_argument' });
});

it('reads no more of the body than a part needs', async () => {
  let asked = 0;
  function* body() {
    for (; asked < 100; asked++) yield Buffer.from(`--b-b\r\n\r\n${'x'.repeat(1000)}\r\n`);
    yield Buffer.from('--b-b--');
  }
  const reader = read(body());
  for (let part = 0; part < 100; part++) {
    expect(await reader.next()).toBeDefined();
    expect(asked - part).toBeLessThanOrEqual(2);
  }
  expect(await reader.next()).toBeUndefined();
});

it('returns only short parts whole, since callers may keep many', async () => {
  for (const length of [storeLimits.packedBlobBytesMax, storeLimits.packedBlobBytesMax + 1]) {
    const reader = read([Buffer.from(`--b-b\r\n\r\n${'x'.repeat(length)}\r\n--b-b--`)]);
    const part = await reader.next();
    expect(part!.whole?.length).toBe(length > storeLimits.packedBlobBytesMax ? undefined : length);
    expect((await bytesOf(part!.body)).length).toBe(length);
    expect(await reader.next()).toBeUndefined();
  }
});

it('returns a short part whole if preferred, wherever the body is split', async () => {
  const body = Buffer.from('--b-b\r\n\r\nshort\r\n--b-b--');
  for (let cut = 1; cut < body.length; cut++) {
    const part = await read([body.subarray(0, cut), body.subarray(cut)]).next(true);
    expect(part!.whole && `${Buffer.from(part!.whole)}`).toBe('short');
  }
});

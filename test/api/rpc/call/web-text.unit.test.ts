import { expect, it } from 'vitest';
import { decodeText, encodeText } from '../../../../src/api/rpc/call/web-text.js';
import { randomSplit, seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(3);
const bytes = Buffer.from(random.bytes(1000));

async function* pieces(of: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* of;
}

async function collected(body: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const piece of body) all.push(piece);
  return Buffer.concat(all);
}

it('round-trips with any padding and any splitting', async () => {
  for (let round = 0; round < 50; round++) {
    const text = await collected(encodeText(pieces(randomSplit(random, bytes, 40))));
    expect(await collected(decodeText(pieces(randomSplit(random, text, 30))))).toEqual(bytes);
  }
});

it.each(['AAA', 'AAAA=', 'AA=A', 'AAAA AAAA', '====', 'AAéA'])('refuses %j', async (text) => {
  await expect(collected(decodeText(pieces([Buffer.from(text)])))).rejects.toMatchObject({ code: 3 });
});

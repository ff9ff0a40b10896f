import { expect, it } from 'vitest';
import { decodeText, encodeText } from '../../../../src/api/rpc/call/web-text.js';
import { randomSplit, seededRandom } from '../../../support/random.js';

const random = seededRandom(3);
const bytes = Buffer.from(random.bytes(1000));

async function* pieces(of: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* of;
}

async function gathered(body: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const piece of body) all.push(piece);
  return Buffer.concat(all);
}

it('comes out as it went in, padded wherever it was sent, and cut anywhere on the way', async () => {
  for (let round = 0; round < 50; round++) {
    const text = await gathered(encodeText(pieces(randomSplit(random, bytes, 40))));
    expect(await gathered(decodeText(pieces(randomSplit(random, text, 30))))).toEqual(bytes);
  }
});

it.each(['AAA', 'AAAA=', 'AA=A', 'AAAA AAAA', '====', 'AAéA'])('refuses %j', async (text) => {
  await expect(gathered(decodeText(pieces([Buffer.from(text)])))).rejects.toMatchObject({ code: 3 });
});

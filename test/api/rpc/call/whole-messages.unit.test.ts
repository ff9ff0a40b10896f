import { gzipSync } from 'node:zlib';
import { Code } from '@connectrpc/connect';
import { compressedFlag } from '@connectrpc/connect/protocol';
import { endStreamFlag } from '@connectrpc/connect/protocol-connect';
import { describe, expect, it } from 'vitest';
import { MessageCost } from '../../../../src/api/rpc/call/message-limits.js';
import { wholeMessages } from '../../../../src/api/rpc/call/whole-messages.js';
import { callLimits } from '../../../../src/base/limits/call.js';
import { envelopeOf } from '../../../../src/base/network/envelope.js';
import { Transport } from '../../../../src/gen/zako/v1/transport/transport_pb.js';
import { randomSplit, seededRandom } from '../../../support/simulation/random.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const bytesMax = 100_000;
const stream = { 'content-type': 'application/connect+json' };
const unary = { 'content-type': 'application/json' };

/** The messages of a body, and the final and peak bytes charged. */
async function read(pieces: Iterable<Uint8Array>, headers: Record<string, string>) {
  const charged = { now: 0, most: 0 };
  const take = (bytes: number) => {
    charged.now += bytes;
    charged.most = Math.max(charged.most, charged.now);
    return bytes;
  };
  const cost = new MessageCost(
    { bytesMax, fieldsCountMax: 10 },
    { take, reserve: (_stage, bytes) => take(bytes), give: (bytes) => take(-bytes) },
  );
  async function* each() {
    yield* pieces;
  }
  const messages: Buffer[] = [];
  const source = {
    pieces: each(),
    method: Transport.method.upload,
    header: new Headers(headers),
    cost,
    clock: new ManualClock(),
    onClose() {},
  };
  for await (const message of wholeMessages(source)) messages.push(Buffer.from(message));
  return { messages, charged };
}

const random = seededRandom(1);
/** Has no fields. */
const text = (length: number) => Buffer.from(Buffer.from(random.bytes(length)).toString('hex').slice(0, length));

describe('a body of envelopes', () => {
  it('yields each message in one piece however it is split, and charges long ones', async () => {
    for (let round = 0; round < 30; round++) {
      const envelopes = Array.from({ length: random.below(5) }, () =>
        Buffer.from(envelopeOf(text(random.pick([0, 1, 300, 20_000, 40_000])), random.below(256))),
      );
      const pieceBytesMax = round % 10 === 0 ? 1 : random.pick([700, 1000, 30_000]);
      const { messages, charged } = await read(randomSplit(random, Buffer.concat(envelopes), pieceBytesMax), stream);
      // Connect refuses a compressed envelope, since the request names no encoding.
      const isEnd = ([flags]: Buffer) => (flags! & (endStreamFlag | compressedFlag)) === endStreamFlag;
      expect(messages).toEqual(envelopes.filter((envelope) => !isEnd(envelope)));
      const longest = Math.max(0, ...envelopes.map(({ length }) => length - 5));
      expect(charged).toEqual({ now: 0, most: longest > callLimits.fastPathHeldBytesMax ? longest : 0 });
    }
  });

  it('frees the pieces that it has copied', async () => {
    const envelope = envelopeOf(text(60_000));
    const pieces = [0, 20_005, 40_005].map(
      (start, index) => new Uint8Array(envelope.subarray(start, 20_005 + 20_000 * index)),
    );
    expect((await read(pieces, stream)).messages).toEqual([Buffer.from(envelope)]);
    // The first piece also has the head, so only a view of it belongs to the message.
    expect(pieces.map(({ length }) => length)).toEqual([20_005, 0, 0]);
  });

  it.each([1, 4, 5, 100])('is refused if it is truncated after %i bytes', async (bytes) => {
    const pieces = [envelopeOf(text(1)), envelopeOf(text(200)).subarray(0, bytes)];
    await expect(read(pieces, stream)).rejects.toMatchObject({ code: Code.InvalidArgument });
  });

  it('is refused at the head of a message that is too long', async () => {
    const head = envelopeOf(text(bytesMax + 1)).subarray(0, 5);
    await expect(read([head], stream)).rejects.toMatchObject({ code: Code.ResourceExhausted });
  });

  it('is decompressed, and charged at its decompressed size', async () => {
    const message = Buffer.alloc(bytesMax, 'x');
    const compressed = gzipSync(message);
    const headers = { ...stream, 'connect-content-encoding': 'gzip' };
    expect(await read([envelopeOf(compressed, 1)], headers)).toEqual({
      messages: [Buffer.from(envelopeOf(message))],
      charged: { now: 0, most: compressed.length + bytesMax },
    });
  });
});

describe('a body without envelopes', () => {
  it('is one piece', async () => {
    const bytes = text(50_000);
    expect((await read(randomSplit(random, bytes, 100), unary)).messages).toEqual([bytes]);
    expect((await read([], unary)).messages).toEqual([Buffer.alloc(0)]);
  });

  it.each([
    { name: 'is too long', body: text(bytesMax + 1), headers: {} },
    { name: 'announces too much', body: text(1), headers: { 'content-length': `${bytesMax + 1}` } },
    { name: 'inflates too much', body: gzipSync(Buffer.alloc(bytesMax + 1)), headers: { 'content-encoding': 'gzip' } },
    { name: 'has too many fields', body: Buffer.from('[[],[],[],[],[],[]]'), headers: {} },
  ])('is refused when it $name', async ({ body, headers }) => {
    await expect(read([body], { ...unary, ...headers })).rejects.toMatchObject({ code: Code.ResourceExhausted });
  });
});

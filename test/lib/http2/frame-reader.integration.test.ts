import { describe, expect, it } from 'vitest';
import { FrameReader } from '../../../src/lib/http2/frame-reader.js';
import { errorCodes, frameFlags, frameTypes } from '../../../src/lib/http2/protocol.js';
import { frame, preface } from '../../support/protocols/raw-http2.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit } from '../../support/simulation/random.js';

/** Feeds the pieces to a reader and returns its events, with adjacent DATA pieces merged. */
function read(pieces: readonly Uint8Array[]): string[] {
  const events: string[] = [];
  let data = '';
  const reader = new FrameReader({
    frame: (type, flags, streamId, payload) =>
      events.push(`frame ${type} ${flags} ${streamId} ${payload.toString('hex')}`),
    dataBegins: (flags, streamId, length) => events.push(`data ${flags} ${streamId} ${length}`),
    data: (piece) => {
      data += piece.toString('hex');
    },
    dataEnds: () => {
      events.push(`end ${data}`);
      data = '';
    },
  });
  for (const piece of pieces) reader.read(Buffer.from(piece));
  return events;
}

const frames = [
  frame(frameTypes.settings),
  frame(frameTypes.headers, 4, 1, Buffer.from('headers')),
  frame(frameTypes.data, 0, 1, Buffer.from('some bytes')),
  frame(frameTypes.data, frameFlags.padded, 1, Buffer.from('\x02bytes..')),
  frame(frameTypes.data, 1, 0x7fffffff),
  frame(0xbe, 0xff, 5, Buffer.from('unknown')),
];
const bytes = Buffer.concat([preface, ...frames]);
const want = [
  'frame 4 0 0 ',
  `frame 1 4 1 ${Buffer.from('headers').toString('hex')}`,
  'data 0 1 10',
  `end ${Buffer.from('some bytes').toString('hex')}`,
  `frame 0 8 1 ${Buffer.from('\x02bytes..').toString('hex')}`,
  'data 1 2147483647 0',
  'end ',
  `frame 190 255 5 ${Buffer.from('unknown').toString('hex')}`,
];

describe('FrameReader', () => {
  it('finds the same frames wherever the input is split', () => {
    expect(read([bytes])).toEqual(want);
    expect(read(Array.from(bytes, (byte) => Uint8Array.of(byte)))).toEqual(want);
    for (let at = 0; at < bytes.length; at++) {
      expect(read([bytes.subarray(0, at), bytes.subarray(at)]), `cut at ${at}`).toEqual(want);
    }
  });

  itRandom('finds the same frames however often the input is split', 200, (random) => {
    expect(read(randomSplit(random, bytes, random.between(1, 30)))).toEqual(want);
  });

  it.each([
    { name: 'another preface', sent: Buffer.from('PRI * HTTP/2.0\r\n\r\nXX'), code: errorCodes.protocolError },
    {
      name: 'an oversized frame',
      sent: Buffer.concat([preface, Buffer.from([0, 0x40, 1, 0, 0, 0, 0, 0, 1])]),
      code: errorCodes.frameSizeError,
    },
  ])('refuses $name', ({ sent, code }) => {
    expect(() => read([sent])).toThrow(expect.objectContaining({ code }));
  });
});

import { describe, expect, it } from 'vitest';
import { decodeHuffman } from '../../../src/lib/http2/huffman.js';
import { errorCodes } from '../../../src/lib/http2/protocol.js';

const decode = (hex: string) => decodeHuffman(Buffer.from(hex, 'hex'), 0, hex.length / 2);

describe('decodeHuffman', () => {
  // From RFC 7541, appendix C.
  it.each([
    ['f1e3c2e5f23a6ba0ab90f4ff', 'www.example.com'],
    ['a8eb10649cbf', 'no-cache'],
    ['25a849e95ba97d7f', 'custom-key'],
    ['25a849e95bb8e8b4bf', 'custom-value'],
    ['d07abe941054d444a8200595040b8166e082a62d1bff', 'Mon, 21 Oct 2013 20:13:21 GMT'],
    [
      '94e7821dd7f2e6c7b335dfdfcd5b3960d5af27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007',
      'foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1',
    ],
    ['', ''],
  ])('reads %s', (hex, text) => {
    expect(decode(hex)).toBe(text);
  });

  it.each([
    ['the end mark', 'ffffffff'],
    ['a whole byte of padding', 'f1e3c2e5f23a6ba0ab90f4ffff'],
    ['padding with zeros', '18'],
  ])('refuses %s', (_, hex) => {
    expect(() => decode(hex)).toThrow(expect.objectContaining({ code: errorCodes.compressionError }));
  });
});
